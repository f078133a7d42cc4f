import ControlMessages
import Methods
import NIOHTTP1

extension Endpoint {
    static var images: [Endpoint] {
        [
            Endpoint(.GET, "/images", .imageList, "List the images that are stored as datasets"),
            Endpoint(.GET, "/images/{name}", .imageList, "Show the versions of an image, with their scans"),
            Endpoint(.POST, "/images/{name}/scan", .imageScan, "Submit a job that scans an image"),
            Endpoint(.POST, "/images/{name}/push", .imagePush, "Copy an image to a registry"),
            Endpoint(
                .POST,
                "/access/advisories",
                .accessImage,
                "Name the advisories for scans",
                fields: ["advisories"]
            ),
        ]
    }
}
