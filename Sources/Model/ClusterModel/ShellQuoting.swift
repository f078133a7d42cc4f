extension String {
    /// The text as one literal word for a POSIX shell.
    package var quotedForShell: String {
        // Swift merges a quote and a combining mark into one character, but the shell still sees a quote.
        "'" + unicodeScalars.map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'"
    }
}
