// Re-exported because every call with these messages also needs the method and failure types.
@_exported public import RPCMessages
