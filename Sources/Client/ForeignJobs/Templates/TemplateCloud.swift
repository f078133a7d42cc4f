import JobModel

/// A kind of cloud in which a converted template's machines are made.
package enum TemplateCloud: String, Sendable, CaseIterable {
    case ec2, openstack, azure, gcp, opennebula

    /// An image as Infrastructure Manager names it, such as `aws://REGION/IMAGE`.
    struct Image {
        let cloud: TemplateCloud
        /// The region, zone or server; empty if the URL has none.
        let place: String
        /// The value for the option `image`; nil if the URL's form has no counterpart.
        let id: String?

        init?(url: String) {
            let schemes: [String: TemplateCloud] = [
                "aws": .ec2, "ost": .openstack, "azr": .azure, "gce": .gcp, "one": .opennebula,
            ]
            let (scheme, rest) = url.cut(at: ":")
            guard let cloud = schemes[scheme], let rest, rest.hasPrefix("//") else { return nil }
            let parts = String(rest.dropFirst(2)).parts(between: "/")
            self.cloud = cloud
            place = cloud == .azure ? "" : parts[0]
            let id: String? =
                switch cloud {
                case .azure: parts.count == 4 ? parts.joined(separator: ":") : nil
                // Infrastructure Manager searches Google's public projects for the name.
                case .gcp: nil
                case .ec2, .openstack: parts.count == 2 ? parts[1] : nil
                case .opennebula: parts.count == 2 && nonNegativeInteger(parts[1]) != nil ? parts[1] : nil
                }
            // Samples have placeholders such as <image_id>.
            self.id = id.flatMap { $0.isEmpty || $0.contains("<") ? nil : $0 }
        }
    }

    /// The option that names an instance type; nil if machines are made in any size.
    var typeOption: String? {
        switch self {
        case .ec2, .azure, .gcp: "type"
        case .openstack: "flavor"
        case .opennebula: nil
        }
    }

    var hasSpotInstances: Bool { [.ec2, .azure, .gcp].contains(self) }
    var choosesDiskSize: Bool { self != .openstack }

    /// The options that a site needs besides its image.
    var siteOptions: [(String, Outline)] {
        self == .opennebula ? [("parentNetwork", .blank(hint: "the ID of a virtual network with free addresses"))] : []
    }

    /// The provider's settings for the region or zone of an image.
    func provider(at place: String) -> Outline {
        func located(_ hint: String) -> Outline { place.isEmpty ? .blank(hint: hint) : .text(place) }
        func program(_ settings: [(String, Outline)], credentials: String) -> Outline {
            .mapping([
                ("kind", .text("exec")), ("program", .text("/usr/share/godwit/providers/" + rawValue)),
                ("settings", .mapping(settings + [("credentials", .blank(hint: credentials))])),
            ])
        }
        switch self {
        case .ec2:
            return .mapping([
                ("kind", .text(rawValue)), ("region", located("a region such as eu-central-1")),
                ("credentials", .blank(hint: "a file like ~/.aws/credentials")),
            ])
        case .openstack:
            return .mapping([("kind", .text(rawValue)), ("credentials", .blank(hint: "an openrc file"))])
        case .azure:
            let settings: [(String, Outline)] = [
                ("subscription", .blank(hint: "the subscription's ID")),
                ("resourceGroup", .blank(hint: "a resource group")),
                ("location", .blank(hint: "a location such as westeurope")),
            ]
            return program(settings, credentials: "the file of a service principal")
        case .gcp:
            let settings: [(String, Outline)] = [
                ("project", .blank(hint: "the project's ID")), ("zone", located("a zone such as europe-west4-a")),
            ]
            return program(settings, credentials: "the key file of a service account")
        case .opennebula:
            let endpoint = Outline.blank(hint: "a URL such as https://one.example.org:2633/RPC2")
            return program([("endpoint", endpoint)], credentials: "a file with USER:PASSWORD")
        }
    }
}
