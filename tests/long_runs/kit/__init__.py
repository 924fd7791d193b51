"""Long-running checks of the test kit. `make test-kit` takes 10 minutes.

In `recipes`, the recipe for Spring must pass, which needs Maven 3.10 and JDK 25, and the CI job
must pass actionlint, which needs Go 1.27. As root, a network namespace must reach a broker on its
host. `installations` runs the testing guide's examples with the built wheel. `parallel_runs` runs
pytest 100 times with eight workers, and kills 30 of the runs.
"""
