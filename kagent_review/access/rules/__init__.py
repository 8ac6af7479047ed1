"""One module for each risk rule. `table.py` lists them."""
