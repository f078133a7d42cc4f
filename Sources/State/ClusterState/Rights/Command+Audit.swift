import JobModel

extension Command {
    /// The reason code of this command's audit entries, unless applying the command sets a more specific code.
    var auditCode: Reason.Code? {
        switch self {
        case .job(.submit), .flow(.submitTogether), .flow(.restartTasks), .flow(.trigger): .jobSubmitted
        case .checkpoint(.continueJob): .jobSubmitted
        case .job(.requestCancel), .flow(.cancelRange): .jobCancelled
        case .steer, .migration, .doubt: .jobChanged
        case .checkpoint: .checkpointRequested
        case .service: .serviceChanged
        case .function(.callFunction): .functionCalled
        case .function: .functionChanged
        case .user(.setLoginProvider), .user(.removeLoginProvider): .accessChanged
        case .user: .userChanged
        case .share(.setQueue), .share(.removeQueue), .share(.reserve), .share(.unreserve), .share(.setLicence):
            .queueChanged
        case .share(.labelNode): .nodeLabelled
        case .share: .accountChanged
        case .feature(let command): command.base.changesAccount ? .accountChanged : nil
        case .machine: .machineChanged
        case .site: .siteChanged
        case .network, .networkPolicy: .networkChanged
        case .access: .accessChanged
        case .secret: .secretChanged
        case .invitation: .invitationChanged
        case .trust(.auditEntry): nil
        case .trust, .sealing: .trustChanged
        default: nil
        }
    }
}

// The reason codes by which the audit log can be filtered.
extension Reason.Code {
    static let jobSubmitted = Self(rawValue: "jobSubmitted")
    static let jobCancelled = Self(rawValue: "jobCancelled")
    static let jobChanged = Self(rawValue: "jobChanged")
    static let checkpointRequested = Self(rawValue: "checkpointRequested")
    static let serviceChanged = Self(rawValue: "serviceChanged")
    static let functionCalled = Self(rawValue: "functionCalled")
    static let functionChanged = Self(rawValue: "functionChanged")
    static let queueChanged = Self(rawValue: "queueChanged")
    static let nodeLabelled = Self(rawValue: "nodeLabelled")
    static let accountChanged = Self(rawValue: "accountChanged")
    static let siteChanged = Self(rawValue: "siteChanged")
    static let networkChanged = Self(rawValue: "networkChanged")
    static let accessChanged = Self(rawValue: "accessChanged")
    static let secretChanged = Self(rawValue: "secretChanged")
    static let invitationChanged = Self(rawValue: "invitationChanged")
    static let trustChanged = Self(rawValue: "trustChanged")
}
