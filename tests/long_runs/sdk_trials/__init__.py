"""Every await of the SDK keeps its time while its broker dies: `make trials`."""
