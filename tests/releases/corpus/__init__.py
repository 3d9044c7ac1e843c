"""The cases. Each is a function that runs the binary in a sandbox and notes facts; none says which facts are right."""
