"""The console's What if page, whose guided scenes inject failures into a test cluster and explain
the effects.
"""
