/// Gangs and arrays that reuse containers, at two sites.
struct GangSites: GangScenario {
    static let name = "GangSites"
    static let promise = "a gang stays in one site, also in a drain, unless it may span several; small tasks use both"
    static let module = "across_sites"
    static let layout = ["north:public", "south:nat"]
    static let nodes = ["north1", "north3", "south1"]
    static let isLong = true
}

/// Gangs and arrays that reuse containers start local machines.
struct GangAutoscaling: GangScenario {
    static let name = "GangAutoscaling"
    static let promise = "a waiting gang or array of small tasks starts the machines that it needs, which stop after it"
    static let module = "on_machines"
    static let nodes = ["north3"]
    static let settings: [String] = []
    static let isLong = true
}
