"""Readers for the node pools of eksctl, Karpenter, Cluster API and Cluster Autoscaler."""
