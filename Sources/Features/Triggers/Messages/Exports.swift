// The generated files use its messages without importing it.
@_exported public import FunctionMessages
