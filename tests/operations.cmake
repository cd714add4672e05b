# The operations test itself needs minutes. The stages operations and operations_full of tests/stage run it.
muster_pytest("operations: the generator, model, verdict and shrinker" operations/operations_test.py LABELS unit TIMEOUT 120)
muster_pytest("operations: the check of app states" operations/app_states_test.py LABELS unit TIMEOUT 120)
