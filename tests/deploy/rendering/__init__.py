"""What the chart and the manifests render, and `scripts/cluster`."""
