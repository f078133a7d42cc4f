// The macros of wait(2), which Swift does not import.

/// `WTERMSIG`; 0 if the process exited normally.
func terminatingSignal(_ status: Int32) -> Int32 { status & 0x7F }

/// `WEXITSTATUS`.
func exitCode(_ status: Int32) -> Int32 { (status >> 8) & 0xFF }

/// `WIFSTOPPED`.
func isStopStatus(_ status: Int32) -> Bool { status & 0xFF == 0x7F }

/// `WSTOPSIG`.
func stopSignal(_ status: Int32) -> Int32 { (status >> 8) & 0xFF }
