import Reports

extension CommandContext {
    /// Asks on the terminal, and throws unless the answer is yes; without a terminal, the error states `effect`.
    func confirm(_ question: String, effect: String, else outcome: String) throws {
        guard let answer = prompt("\(printable(question)) [y/N] ") else {
            throw CommandFailure(.usage, "\(effect), and there is no terminal to ask on; add --yes")
        }
        try requireYes(answer, else: outcome)
    }

    func confirmDeletion(of what: String) throws {
        try confirm("Delete \(what)?", effect: "this would delete \(what)", else: "nothing was deleted")
    }

    /// Asks only somebody at a terminal, for commands that scripts of earlier releases run without `--yes`.
    func confirmAtTerminal(_ question: String, else outcome: String) throws {
        guard output.isTerminal, let answer = prompt("\(printable(question)) [y/N] ") else { return }
        try requireYes(answer, else: outcome)
    }

    private func requireYes(_ answer: String, else outcome: String) throws {
        guard ["y", "yes"].contains(trimmed(answer).lowercased()) else { throw CommandFailure(.failure, outcome) }
    }
}
