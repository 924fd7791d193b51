#!/bin/bash
# Start scripts for Bitnami's image call this file before run.sh. The broker needs no preparation.
