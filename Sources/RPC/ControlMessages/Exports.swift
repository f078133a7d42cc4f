// Every call that carries one of these messages also names a method and may end in a failure.
@_exported public import RPCMessages
