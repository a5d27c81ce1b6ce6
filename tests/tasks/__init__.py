"""The supervised tasks of nodes and gateways: what happens when one panics or hangs."""
