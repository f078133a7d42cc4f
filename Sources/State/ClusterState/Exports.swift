// Re-exports the record types, so that users of the state need not import each rules module.
@_exported public import AccessRules
@_exported public import DataRules
@_exported public import JobRules
@_exported public import MachineRules
@_exported public import NetworkRules
@_exported public import NodeRules
@_exported public import ShareRules
@_exported public import SiteRules
@_exported public import StateCore
@_exported public import TrustRules
@_exported public import UserRules
