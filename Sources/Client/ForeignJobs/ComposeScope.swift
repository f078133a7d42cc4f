import JobModel

/// What the relative paths and the variables in a Compose file refer to.
///
/// Files are merged before their values are read, so each node's position names its scope: a node of another file than
/// the submitted one has line 0, and the index in `Draft.composeScopes` as its column.
struct ComposeScope: Equatable {
    /// The start of relative paths.
    var folder: String
    /// The default context of a build, which differs from `folder` in a file that `extends` names.
    var projectFolder: String
    /// The variables of `.env` and its like.
    var variables: [String: String] = [:]

    static func index(at position: SourcePosition) -> Int { position.line == 0 ? position.column : 0 }
}

extension Draft {
    func composeScope(at position: SourcePosition) -> ComposeScope { composeScopes[ComposeScope.index(at: position)] }

    /// The position for the nodes of a file with this scope.
    func position(in scope: ComposeScope) -> SourcePosition {
        let index = composeScopes.firstIndex(of: scope) ?? composeScopes.count
        if index == composeScopes.count { composeScopes.append(scope) }
        return SourcePosition(line: 0, column: index)
    }
}
