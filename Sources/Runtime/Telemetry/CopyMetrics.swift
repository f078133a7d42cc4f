package import CoreMetrics
import Metrics

/// The metrics of checkpoint copies, each declared once with its help text.
package struct CopyMetrics: Sendable {
    package let sent: Counter
    package let received: Counter
    /// The bytes that needed no transfer, because earlier generations on this node contain them.
    package let reused: Counter
    package let copied: Counter
    package let declined: Counter
    package let inFlight: Meter
    package let checked: Counter
    package let damaged: Counter
    package let replaced: Counter

    /// Declares the metrics in a registry.
    package init(registry: MetricsRegistry) {
        let counter = registry.counter
        sent = counter("godwit_checkpoint_copy_sent_bytes_total", "Bytes of checkpoints that were sent to other nodes.")
        received = counter(
            "godwit_checkpoint_copy_received_bytes_total",
            "Bytes of checkpoints that came from other nodes."
        )
        reused = counter(
            "godwit_checkpoint_copy_spared_bytes_total",
            "Bytes of checkpoints that were not transferred, because earlier generations here hold the same data."
        )
        copied = counter("godwit_checkpoint_copies_total", "Copies of checkpoints that came in full.")
        declined = counter(
            "godwit_checkpoint_copies_declined_total",
            "Copies of checkpoints that this node could not take, for lack of space or because every source was "
                + "damaged."
        )
        inFlight = registry.meter(
            "godwit_checkpoint_copies_under_way",
            "Copies of checkpoints that are on their way here now."
        )
        checked = counter(
            "godwit_checkpoint_checks_total",
            "Checkpoints on this disk that were verified in full, by scrubbing or on request."
        )
        damaged = counter("godwit_checkpoint_damage_total", "Checkpoints on this disk that were found damaged.")
        replaced = counter(
            "godwit_checkpoint_damage_replaced_total",
            "Checkpoints that were found damaged and that a good copy of another node replaces."
        )
    }
}
