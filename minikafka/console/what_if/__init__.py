"""Implements the console's "What if" page, which offers guided scenes.

A guided scene is a step-by-step demonstration that injects failures into a test cluster and
explains their effects.
"""
