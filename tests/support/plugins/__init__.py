"""The pytest plugins that choose, order and isolate the tests."""
