/// The job that the running code works on, so that a crash can be attributed to it.
package enum CurrentJob {
    /// Nil in code that works on several jobs or on none.
    @TaskLocal package static var id: JobID?
}
