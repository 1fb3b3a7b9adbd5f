"""The tests that are written in Python. Run one from the top directory, as in `python3 -m tests.catalogue`."""
