import JobModel

/// Measures how gateways reroute on a random topology when paths in use fail silently, one at a time.
package struct PathStudy: Sendable, Encodable {
    /// The seed that reproduces the run.
    package let seed: UInt64
    /// How often the routes formed a loop.
    package private(set) var loopCount = 0
    /// For each failure, the time until every still connected pair had a route again, capped at ``timeLimit``.
    package private(set) var healingMilliseconds: [Int] = []
    /// Each path's length divided by that of the shortest path, sampled before each failure.
    ///
    /// The length of a hop is its round-trip time plus 3 ms.
    package private(set) var stretches: [Double] = []

    /// The milliseconds after which rerouting counts as failed.
    package static let timeLimit = 10_000

    /// Runs the study on `pairs` random routes from a gateway to a site.
    ///
    /// `pause` is the milliseconds between recovery and the next failure.
    package init(gateways count: Int, pairs pairCount: Int, failures: Int, pause: Int, seed: UInt64) {
        self.seed = seed
        var world = SimulatedGateways(count: count, seed: seed)
        var generator = SeededGenerator(seed: ~seed)
        func draw(_ bound: Int) -> Int { Int(generator.next() % UInt64(bound)) }
        for one in 1..<count {
            for _ in 0...draw(3) { world.connect(one, draw(one), milliseconds: 1 + draw(20), loss: 0.01) }
        }
        world.run(milliseconds: 300)
        let pairs = (0..<pairCount).map { _ in draw(count) }.map { (from: $0, to: ($0 + 2 + draw(count - 3)) % count) }
        for (from, to) in pairs { world.openTunnels(from: from, toSiteOf: to) }
        _ = Self.runUntilConverged(&world, pairs)
        let intactLinks = world.links
        for round in 0..<failures {
            if round % 4 == 0 {
                world.links = intactLinks
                world.dead = []
            }
            world.run(milliseconds: pause)
            let paths = pairs.compactMap { world.path(from: $0.from, toSiteOf: $0.to) }
            for path in paths {
                let length = zip(path, path.dropFirst()).compactMap(world.length).reduce(0, +)
                stretches.append(Double(length) / Double(world.distance(path[0], path[path.count - 1]) ?? length))
            }
            guard !paths.isEmpty else { continue }
            let path = paths[draw(paths.count)]
            let hopIndex = 1 + draw(path.count - 1)
            if round % 3 == 0 {
                world.dead.insert(path[hopIndex])
            } else {
                world.links[path[hopIndex - 1]][path[hopIndex]] = nil
            }
            if round % 3 == 2 { world.links[path[hopIndex]][path[hopIndex - 1]] = nil }
            healingMilliseconds.append(Self.runUntilConverged(&world, pairs))
        }
        loopCount = world.loopCount
    }

    private static func runUntilConverged(_ world: inout SimulatedGateways, _ pairs: [(from: Int, to: Int)]) -> Int {
        let start = world.milliseconds
        let connectedPairs = pairs.filter { world.distance($0.from, $0.to) != nil }
        while world.milliseconds - start < timeLimit,
            connectedPairs.contains(where: { world.path(from: $0.from, toSiteOf: $0.to) == nil })
        {
            world.run(milliseconds: 5)
        }
        return world.milliseconds - start
    }
}

extension SimulatedGateways {
    fileprivate func length(_ one: Int, _ other: Int) -> Int? {
        guard let forward = links[one][other], let back = links[other][one], dead.isDisjoint(with: [one, other]) else {
            return nil
        }
        return forward.milliseconds + back.milliseconds + 3
    }

    /// The shortest distance to the site of `other`, computed independently of the gateways' algorithm.
    fileprivate func distance(_ one: Int, _ other: Int) -> Int? {
        var best = [one: 0]
        var waiting = [one][...]
        while let from = waiting.popFirst(), let reached = best[from] {
            for to in links.indices {
                guard let step = length(from, to), reached + step < best[to] ?? .max else { continue }
                best[to] = reached + step
                waiting.append(to)
            }
        }
        // Each site has two gateways, so `other ^ 1` is the second gateway of that site.
        return [best[other], best[other ^ 1]].compactMap(\.self).min()
    }
}
