/// The Ethernet frames that were buffered for a frozen container, in order of arrival.
package struct BufferedFrames: Sendable, Equatable {
    /// The frames, including their Ethernet headers.
    package var frames: [[UInt8]] = []
    /// The number of older frames that were dropped because the buffer was full.
    package var droppedCount = 0

    package init() {}

    /// Whether no frame arrived.
    package var isEmpty: Bool { frames.isEmpty && droppedCount == 0 }

    /// The valid frame lengths, from a bare Ethernet header to the largest frame of a TAP device.
    package static let lengths = 14...65_552
}

/// A queue of frames with a byte limit, which drops the oldest frames when it is full.
package struct FrameRing: Sendable {
    /// The capacity in bytes.
    package let limit: Int
    private var frames: [[UInt8]] = []
    /// The index of the oldest frame that has not been dropped.
    private var first = 0
    /// The total size of the queued frames.
    package private(set) var byteCount = 0
    private var droppedCount = 0

    package init(limit: Int) { self.limit = limit }

    /// Appends a frame, dropping the oldest ones as necessary; a frame that exceeds the capacity is dropped itself.
    package mutating func append(_ frame: [UInt8]) {
        guard frame.count <= limit else {
            droppedCount += 1
            return
        }
        while byteCount + frame.count > limit {
            byteCount -= frames[first].count
            frames[first] = []
            first += 1
            droppedCount += 1
        }
        if first > 1024, first > frames.count / 2 {
            frames.removeFirst(first)
            first = 0
        }
        frames.append(frame)
        byteCount += frame.count
    }

    /// Removes and returns all frames.
    package mutating func take() -> BufferedFrames {
        var held = BufferedFrames()
        held.frames = Array(frames[first...])
        held.droppedCount = droppedCount
        frames = []
        first = 0
        byteCount = 0
        droppedCount = 0
        return held
    }
}
