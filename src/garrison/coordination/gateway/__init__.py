"""The gateway through which a restricted node reaches the cluster: a trusted node checks each request against a table
of permissions.
"""
