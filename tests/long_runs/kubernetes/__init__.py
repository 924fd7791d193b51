"""`make kubernetes`: disrupts the pods of `container/kubernetes.yaml` under load."""
