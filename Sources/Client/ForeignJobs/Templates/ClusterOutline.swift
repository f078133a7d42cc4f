import JobModel

/// Writes the cluster file for a template's machines: workers become classes, and all others permanent nodes.
struct ClusterOutline {
    private typealias Pairs = [(String, Outline)]

    /// The machines of one region of one cloud.
    private struct Site {
        let cloud: TemplateCloud
        /// The region, zone or server.
        let place: String
        /// The cloud's name in RADL's `deploy`.
        let cloudName: String?
        var groups: [MachineGroup] = []
    }

    private static let nodeLimit = 1000
    private static let imageHint = "an image of Debian 12 or 13 with cloud-init"

    let topology: Topology
    /// Replaces the clouds that the images name.
    let cloud: TemplateCloud?
    let draft: Draft

    func outline(named name: String) -> Outline {
        let groups = orderedGroups()
        guard let first = groups.first, !first.isClass else {
            draft.refuse(.wholeFile, "", "the template has no front end, and a cluster needs a permanent node; add one")
            return .mapping([])
        }
        guard groups.reduce(0, { $0 + ($1.isClass ? 0 : $1.count) }) <= Self.nodeLimit else {
            draft.refuse(
                .wholeFile,
                "",
                "the template has more than \(Self.nodeLimit) permanent nodes; make them workers"
            )
            return .mapping([])
        }
        if groups.contains(where: { $0.gpus > 0 }) {
            draft.remark(0, "", nil, "the image of machines with GPUs must have their driver")
        }
        draft.remark(0, "", nil, "the first node also runs jobs, and serves the web page unless you add `web: false`")
        let sites = sites(of: groups)
        var outlines: [Outline] = []
        for (index, site) in sites.enumerated() {
            let number = sites[...index].count { $0.cloud == site.cloud }
            let siteName = site.cloud.rawValue + (number == 1 ? "" : "-\(number)")
            outlines.append(outline(of: site, named: siteName, isFirst: index == 0))
        }
        return .mapping([
            ("cluster", .text(name == "default" ? "cluster" : name)),
            ("package", .blank(hint: "the path of Godwit's .deb file")), ("sites", .list(outlines)),
        ])
    }

    /// The groups that have machines, beginning with the one that founds the cluster.
    private func orderedGroups() -> [MachineGroup] {
        func rank(_ group: MachineGroup) -> Int {
            group.isClass ? 4 : (group.isFrontEnd ? 0 : 2) + (group.isPublic ? 0 : 1)
        }
        var groups: [MachineGroup] = []
        for group in topology.groups {
            if group.count == 0, !(group.isClass && group.isElastic) {
                draft.remark(group.line, group.name, nil, "it is left out, because its count is 0")
            } else {
                groups.append(group)
            }
        }
        return groups.sorted { rank($0) < rank($1) }
    }

    private func sites(of groups: [MachineGroup]) -> [Site] {
        func image(of group: MachineGroup) -> TemplateCloud.Image? {
            group.image?.node.scalar.flatMap(TemplateCloud.Image.init).flatMap {
                $0.cloud == cloud ?? $0.cloud ? $0 : nil
            }
        }
        // Machines whose image names no cloud go where the first other ones are.
        let fallback = groups.lazy.compactMap(image).first
        guard let usualCloud = cloud ?? fallback?.cloud else {
            let names = TemplateCloud.allCases.map(\.rawValue).joined(separator: ", ")
            draft.refuse(
                .wholeFile,
                "",
                "the template names no cloud that Godwit supports; add --cloud with one of \(names)"
            )
            return []
        }
        var sites: [Site] = []
        for var group in groups {
            let own = image(of: group)
            if own == nil, group.image?.node.scalar?.contains("://") == true {
                group.image?.remark(.placement, "the machines are made in \(usualCloud.rawValue) instead")
                group.type?.remark(nil, "it is a type of another cloud, and is left out")
                group.image = nil
                group.type = nil
            }
            if let field = group.image, own?.id == nil {
                field.remark(nil, "it is left out, because the provider cannot use this name")
                group.image = nil
            } else {
                group.image?.remark(.software, "replace it, unless it is \(Self.imageHint)")
            }
            let kind = own?.cloud ?? usualCloud
            let place = (own ?? fallback)?.place ?? ""
            let index = sites.firstIndex {
                $0.cloud == kind && $0.place == place && (group.cloudName == nil || $0.cloudName == group.cloudName)
            }
            if index == nil { sites.append(Site(cloud: kind, place: place, cloudName: group.cloudName)) }
            sites[index ?? sites.count - 1].groups.append(group)
        }
        return sites
    }

    private func imageID(of group: MachineGroup) -> String? {
        group.image?.node.scalar.flatMap(TemplateCloud.Image.init)?.id
    }

    private func outline(of site: Site, named name: String, isFirst: Bool) -> Outline {
        let first = site.groups[0]
        if !first.isPublic, !first.isClass {
            let reason = "it gets a public address, which the template does not ask for; restrict it with `allow`"
            draft.remark(first.line, first.name, .access, reason)
        }
        let image = imageID(of: first)
        var settings: Pairs = [("provider", site.cloud.provider(at: site.place))]
        if isFirst, let network = topology.network { settings.append(("network", .value(network))) }
        if !topology.sshSources.isEmpty { settings.append(("allow", .value(.list(topology.sshSources)))) }
        let imageValue = image.map { Outline.text($0, at: first.position) } ?? .blank(hint: Self.imageHint)
        settings.append(("options", .mapping([("image", imageValue)] + site.cloud.siteOptions)))
        var nodes: [Outline] = []
        var classes: [Outline] = []
        for (index, group) in site.groups.enumerated() {
            if group.isPublic, index > 0 || group.isClass || group.count > 1 {
                draft.remark(group.line, group.name, .network, "only the first node of a site gets a public address")
            }
            var options = options(of: group, in: site.cloud)
            if let own = imageID(of: group), own != image { options.append(("image", .text(own, at: group.position))) }
            var common: Pairs = options.isEmpty ? [] : [("options", .mapping(options))]
            if !group.labels.isEmpty { common.append(("labels", .value(.mapping(group.labels)))) }
            let base = label(from: String(group.name.prefix(50)))
            if group.isClass {
                classes.append(.mapping([("name", .text(base, at: group.position))] + machineClass(group) + common))
                continue
            }
            if group.isElastic { draft.remark(group.line, group.name, .nodes, "a front end is not scaled") }
            for number in 1...group.count {
                let nodeName = group.count == 1 ? base : "\(base)-\(number)"
                nodes.append(.mapping([("name", .text(nodeName, at: group.position))] + common))
            }
        }
        if nodes.isEmpty { classes.append(gateway(of: site, named: name)) }
        let lists: Pairs = [("nodes", nodes), ("classes", classes)].filter { !$0.1.isEmpty }.map { ($0, .list($1)) }
        return .mapping([("name", .text(name)), ("cloud", .mapping(settings))] + lists)
    }

    /// The class of the one machine that connects a site without permanent nodes to the others.
    private func gateway(of site: Site, named name: String) -> Outline {
        draft.remark(0, "", nil, "the site \(name) gets a gateway, which runs while it has workers")
        var group = MachineGroup(name: name, line: 0)
        group.count = 0
        group.cpus = 1
        group.memory = 0x1p30
        group.isElastic = true
        group.maximum = 1
        let options = options(of: group, in: site.cloud)
        let start: Pairs = [("name", .text(name + "-gateway")), ("role", .text("gateway"))]
        return .mapping(start + machineClass(group) + (options.isEmpty ? [] : [("options", .mapping(options))]))
    }

    private func cpus(of group: MachineGroup) -> DocumentNode? {
        group.cpus.flatMap { $0 > 0 ? .cpus($0, at: group.position) : nil }
    }

    private func memory(of group: MachineGroup) -> DocumentNode? {
        group.memory.flatMap { $0 > 0 ? .memory($0, at: group.position) : nil }
    }

    private func machineClass(_ group: MachineGroup) -> Pairs {
        let place = group.position
        var pairs: Pairs = [
            ("cpus", cpus(of: group).map(Outline.value) ?? .blank(hint: "the vCPUs of one machine", example: "1")),
            (
                "memory",
                memory(of: group).map(Outline.value) ?? .blank(hint: "the memory of one machine", example: "1GiB")
            ),
        ]
        if group.gpus > 0 { pairs.append(("gpus", .count(group.gpus, at: place))) }
        if group.gpus > 0, let model = group.gpuModel?.text { pairs.append(("gpuModel", .text(model, at: place))) }
        let maximum = group.isElastic ? group.maximum : group.count
        let unlimited = Outline.blank(hint: "the most machines at once; the template sets no limit", example: "1000")
        pairs.append(("minimum", .count(group.isElastic ? group.minimum : group.count, at: place)))
        pairs.append(("maximum", maximum.map { .count($0, at: place) } ?? unlimited))
        if let maximum, maximum < group.count {
            draft.remark(group.line, group.name, .nodes, "its count is \(group.count), but its maximum is \(maximum)")
        } else if group.isElastic, group.count > group.minimum {
            draft.remark(group.line, group.name, nil, "machines above the minimum start only when jobs need them")
        }
        if group.spare > 0 { pairs.append(("spare", .count(group.spare, at: place))) }
        if let idle = group.idleSeconds { pairs.append(("idle", .value(.seconds(idle, at: place)))) }
        // A spot instance cannot be suspended.
        if group.suspends, group.spot == nil { pairs.append(("suspend", .value(.unquoted("true")))) }
        return pairs
    }

    /// The provider's options, apart from the image.
    private func options(of group: MachineGroup, in cloud: TemplateCloud) -> Pairs {
        var pairs: Pairs = []
        if let key = cloud.typeOption {
            let gpus =
                "\(group.gpus) GPU\(group.gpus == 1 ? "" : "s")" + (group.gpuModel?.text.map { " (\($0))" } ?? "")
            let needs: [String?] = [
                cpus(of: group)?.scalar.map { $0 == "1" ? "1 vCPU" : $0 + " vCPUs" }, memory(of: group)?.scalar,
                group.gpus > 0 ? gpus : nil,
            ]
            let least = needs.compactMap(\.self).joined(separator: ", ")
            let blank = Outline.blank(hint: "a \(key) of this cloud" + (least.isEmpty ? "" : " with at least \(least)"))
            pairs.append((key, group.type?.text.map { .text($0, at: group.position) } ?? blank))
        } else {
            group.type?.remark(.limits, "this cloud has no instance types")
            if group.gpus > 0 {
                draft.remark(group.line, group.name, .limits, "GPUs are not requested from this cloud")
            }
            if !group.isClass {
                if let count = group.cpus, count > 0 {
                    pairs.append(("cpus", .value(.cpus(count.rounded(.up), at: group.position))))
                }
                if let size = memory(of: group) { pairs.append(("memory", .value(size))) }
            }
        }
        if let (bytes, field) = group.disk, bytes > 0 {
            if cloud.choosesDiskSize {
                pairs.append(("disk", .text("\(Int((bytes / 0x1p30).rounded(.up)))GiB", at: field.position)))
            } else {
                field.remark(.limits, "the flavor decides the size of the disk")
            }
        }
        let isSpot = group.spot != nil && group.isClass && cloud.hasSpotInstances
        if isSpot {
            pairs.append(("spot", .value(.unquoted("true"))))
        } else {
            group.spot?.remark(.nodes, "the machines are not spot instances, and cost the regular price")
        }
        if isSpot, cloud == .ec2, let price = group.price, price.number != nil {
            pairs.append(("spotPrice", .value(price.node)))
        } else {
            group.price?.remark(.limits, "the price is not limited; choose a type that costs no more")
        }
        return pairs
    }
}
