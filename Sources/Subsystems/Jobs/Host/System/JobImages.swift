import JobModel
import Containers
import Glibc
import LinuxSystem
import Synchronization

/// Pins each job to the image of its first start, and protects that image from garbage collection.
///
/// The pins are stored on disk, because a queued or suspended job has no container from which a restarted agent could
/// learn them.
final class JobImages: Sendable {
    private let folder: String
    private let images: Mutex<[JobID: PinnedImage]>

    init(folder: String) throws(SystemError) {
        self.folder = folder
        try FileSystem.createFolder(folder, mode: 0o700)
        var storedPins: [JobID: PinnedImage] = [:]
        for name in try FileSystem.list(folder) {
            // A machine crash may have emptied the file. The job's image is then resolved again.
            guard let image = try? PinnedImage(text: FileSystem.readText("\(folder)/\(name)")) else { continue }
            storedPins[JobID(rawValue: name)] = image
        }
        images = Mutex(storedPins)
    }

    func image(of job: JobID) -> PinnedImage? { images.withLock { $0[job] } }

    /// The images that must not be garbage collected.
    var all: Set<ImageKey> { images.withLock { Set($0.values.map(\.key)) } }

    /// Whether some job has this image.
    func isPinned(_ key: ImageKey) -> Bool { images.withLock { $0.values.contains { $0.key == key } } }

    /// The jobs that have a pinned image.
    var jobs: Set<JobID> { images.withLock { Set($0.keys) } }

    /// Pins a job's image; the pin is written to disk only if the image `isStored` in the cache.
    func pin(_ image: PinnedImage, of job: JobID, isStored: Bool) throws(SystemError) {
        guard images.withLock({ $0.updateValue(image, forKey: job) != image }), isStored else { return }
        // There is no fsync, because it would slow every start, and the image can be fetched again after a crash.
        let path = "\(folder)/\(job)"
        try OwnedDescriptor(opening: path, O_WRONLY | O_CREAT | O_TRUNC, mode: 0o600)
            .write(Array(image.text.utf8), path: path)
    }

    /// Unpins the image of a job that has ended.
    func unpin(_ job: JobID) throws(SystemError) {
        images.withLock { $0[job] = nil }
        try FileSystem.removeAll("\(folder)/\(job)")
    }
}
