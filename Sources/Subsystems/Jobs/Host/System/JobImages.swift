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
    /// Separates the job from the name of an extra container in the name of a pin's file.
    private static let separator: Character = "@"

    private let folder: String
    /// The pins of each job, by the name of the container; that of the main container is empty.
    private let images: Mutex<[JobID: [String: PinnedImage]]>

    init(folder: String) throws(SystemError) {
        self.folder = folder
        try FileSystem.createFolder(folder, mode: 0o700)
        var storedPins: [JobID: [String: PinnedImage]] = [:]
        for name in try FileSystem.list(folder) {
            // A machine crash may have emptied the file. The job's image is then resolved again.
            guard let image = try? PinnedImage(text: FileSystem.readText("\(folder)/\(name)")) else { continue }
            let job = String(name.prefix { $0 != Self.separator })
            storedPins[JobID(rawValue: job), default: [:]][String(name.dropFirst(job.count + 1))] = image
        }
        images = Mutex(storedPins)
    }

    func image(of job: JobID, container: String = "") -> PinnedImage? { images.withLock { $0[job]?[container] } }

    /// The images of all containers of a job.
    func keys(of job: JobID) -> [ImageKey] { images.withLock { $0[job]?.values.map(\.key) ?? [] } }

    /// The images that must not be garbage collected.
    var all: Set<ImageKey> { images.withLock { Set($0.values.flatMap(\.values).map(\.key)) } }

    /// Whether some job has this image.
    func isPinned(_ key: ImageKey) -> Bool {
        images.withLock { $0.values.contains { pins in pins.values.contains { $0.key == key } } }
    }

    /// The jobs that have a pinned image.
    var jobs: Set<JobID> { images.withLock { Set($0.keys) } }

    /// Pins a job's image; the pin is written to disk only if the image `isStored` in the cache.
    func pin(_ image: PinnedImage, of job: JobID, container: String = "", isStored: Bool) throws(SystemError) {
        let isNew = images.withLock { $0[job, default: [:]].updateValue(image, forKey: container) != image }
        guard isNew, isStored else { return }
        // There is no fsync, because it would slow every start, and the image can be fetched again after a crash.
        let path = path(of: job, container)
        try OwnedDescriptor(opening: path, O_WRONLY | O_CREAT | O_TRUNC, mode: 0o600)
            .write(Array(image.text.utf8), path: path)
    }

    /// Unpins the images of a job that has ended.
    func unpin(_ job: JobID) throws(SystemError) {
        let pins = images.withLock { $0.removeValue(forKey: job) } ?? [:]
        for container in Set(pins.keys).union([""]) { try FileSystem.removeAll(path(of: job, container)) }
    }

    private func path(of job: JobID, _ container: String) -> String {
        container.isEmpty ? "\(folder)/\(job)" : "\(folder)/\(job)\(Self.separator)\(container)"
    }
}
