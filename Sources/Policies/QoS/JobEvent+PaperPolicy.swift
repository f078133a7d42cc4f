import JobModel

/// The reason why `PaperPolicy`, the published baseline algorithm, changes a job's CPU allocation.
enum PaperResizeReason {
    /// The ratio of consumed to desired CPU time has crossed `bound`.
    case performance(Double, consumed: Duration, desired: Duration, isOver: Bool, bound: Double)
    /// An iterative job is expected to end outside its window.
    case predictedEnd(Timestamp, window: ClosedRange<Timestamp>, submitted: Timestamp, remainingIterations: Int)
}

extension JobEvent {
    static func resizedByPaperPolicy(from old: Double, to new: Double, because finding: PaperResizeReason) -> Self {
        let verb = new > old ? "Raised" : "Lowered"
        let change = "\(verb) from \(VCPUCount(old)) to \(VCPUCount(new)) vCPUs by the paper policy"
        switch finding {
        case .performance(let performance, let consumed, let desired, let isOver, let bound):
            let limit = "\(isOver ? "over" : "under") \((bound * 100).text(decimals: 0)) %"
            return Self(
                .resized,
                "\(change): \(consumed.inSeconds.text(decimals: 0)) of \(desired.inSeconds.text(decimals: 0)) desired CPU s"
                    + " were consumed (\((performance * 100).text(decimals: 0)) %), \(limit).",
                [
                    "performance": performance, "consumedCPUSeconds": consumed.inSeconds,
                    "desiredCPUSeconds": desired.inSeconds, "previousVCPUs": old, "allocationVCPUs": new,
                ]
            )
        case .predictedEnd(let end, let window, let submitted, let remaining):
            let side = end > window.upperBound ? "later" : "earlier"
            return Self(
                .resized,
                "\(change): the predicted end, \((end - submitted).text) after submission, is \(side) than its window of"
                    + " \((window.lowerBound - submitted).text) to \((window.upperBound - submitted).text).",
                [
                    "predictedEndSeconds": (end - submitted).inSeconds, "remainingIterations": Double(remaining),
                    "previousVCPUs": old, "allocationVCPUs": new,
                ]
            )
        }
    }
}
