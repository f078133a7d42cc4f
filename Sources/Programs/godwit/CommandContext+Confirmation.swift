import Reports

extension CommandContext {
    /// Asks on the terminal, and throws unless the answer is yes.
    func confirmDeletion(of what: String) throws {
        guard let answer = prompt("Delete \(what)? [y/N] ") else {
            throw CommandFailure(.usage, "this would delete \(what), and there is no terminal to ask on; add --yes")
        }
        guard ["y", "yes"].contains(trimmed(answer).lowercased()) else {
            throw CommandFailure(.failure, "nothing was deleted")
        }
    }

    /// Asks only somebody at a terminal, for commands that scripts of earlier releases run without `--yes`.
    func confirmAtTerminal(_ question: String, else outcome: String) throws {
        guard output.isTerminal, let answer = prompt("\(printable(question)) [y/N] ") else { return }
        guard ["y", "yes"].contains(trimmed(answer).lowercased()) else { throw CommandFailure(.failure, outcome) }
    }
}
