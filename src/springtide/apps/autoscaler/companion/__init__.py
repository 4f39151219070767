"""Companion mode: the autoscaler works with Karpenter or Cluster Autoscaler, which own the machines."""
