import ClusterModel

/// The waiting jobs whose order among each other never changes: those of one account, priority, pool and gang size.
struct Lane: Sendable {
    struct Key: Hashable {
        var account: Int
        /// `Int.max` for promises.
        var priority: Int
        var pool: Int
        var holdsCPU: Bool
        var isExclusive: Bool
        var gang: Ticket.Gang?

        init(_ ticket: Ticket) {
            account = ticket.account
            pool = ticket.pool
            holdsCPU = ticket.holdsCPU
            priority = ticket.isPromised ? .max : ticket.priority
            isExclusive = ticket.isExclusive
            gang = ticket.gang
        }

        func need(_ size: Room) -> Room { Ticket.need(size, holdsCPU: holdsCPU, isExclusive: isExclusive) }
    }

    let key: Key
    var shelves: [Shelf] = []
    var count = 0
    /// What its jobs are expected to use, and what those that do not say use in a second.
    private var known = Usage()
    private var unknown = Usage()

    init(key: Key) { self.key = key }

    mutating func tally(_ ticket: Ticket, times: Int) {
        count += times
        let usage = Usage(ticket.load, for: Double(times))
        if ticket.expected == Ticket.unknownLength { unknown += usage } else { known += usage * ticket.expected }
    }

    func work(guessing seconds: Double) -> Usage { known + unknown * seconds }
}

/// The jobs of a lane that are of about one size, by rank.
///
/// It and each of its pieces know the least that any of their jobs asks for, so a search passes over most of them.
struct Shelf: Sendable {
    /// No job asks for less.
    struct Least {
        var size = Room.unlimited
        var length = Double.infinity

        mutating func add(_ size: Room, _ length: Double) {
            self.size = self.size.least(size)
            if length < self.length { self.length = length }
        }
    }

    private struct Piece {
        /// Never empty.
        var tickets: [Ticket]
        var least = Least()

        init(_ tickets: [Ticket]) {
            self.tickets = tickets
            measure()
        }

        mutating func measure() {
            least = Least()
            for index in tickets.indices { least.add(tickets[index].size, tickets[index].length) }
        }
    }

    private static let pieceLimit = 64

    let shape: Int
    private(set) var least = Least()
    private var pieces: [Piece] = []

    init(shape: Int) { self.shape = shape }

    var tickets: [Ticket] { pieces.flatMap(\.tickets) }

    mutating func insert(_ ticket: Ticket) {
        least.add(ticket.size, ticket.length)
        guard !pieces.isEmpty else { return pieces.append(Piece([ticket])) }
        let (piece, index) = place(of: ticket.rank)
        pieces[piece].tickets.insert(ticket, at: index)
        pieces[piece].least.add(ticket.size, ticket.length)
        guard pieces[piece].tickets.count >= Self.pieceLimit else { return }
        let all = pieces[piece].tickets
        let half = Self.pieceLimit / 2
        pieces[piece...piece] = [Piece(Array(all[..<half])), Piece(Array(all[half...]))]
    }

    mutating func remove(_ rank: Rank) -> Ticket {
        let (piece, index) = place(of: rank)
        let ticket = pieces[piece].tickets.remove(at: index)
        if pieces[piece].tickets.isEmpty { pieces.remove(at: piece) } else { pieces[piece].measure() }
        least = Least()
        for index in pieces.indices { least.add(pieces[index].least.size, pieces[index].least.length) }
        return ticket
    }

    subscript(rank: Rank) -> Ticket {
        let (piece, index) = place(of: rank)
        return pieces[piece].tickets[index]
    }

    /// The first job before `limit` that passes a test of size and length, which all smaller ones must pass too.
    func first(before limit: Rank?, where passes: (Room, Double) -> Bool) -> Rank? {
        for piece in pieces.indices {
            if let limit, limit < pieces[piece].tickets[0].rank { return nil }
            guard passes(pieces[piece].least.size, pieces[piece].least.length) else { continue }
            let tickets = pieces[piece].tickets
            for index in tickets.indices {
                if let limit, limit < tickets[index].rank { return nil }
                if passes(tickets[index].size, tickets[index].length) { return tickets[index].rank }
            }
        }
        return nil
    }

    private func place(of rank: Rank) -> (piece: Int, index: Int) {
        let piece = max(0, pieces.firstSortedIndex(where: { rank < $0.tickets[0].rank }) - 1)
        return (piece, pieces[piece].tickets.firstSortedIndex(where: { $0.rank >= rank }))
    }
}

/// The jobs of all lanes that are of about one size and one pool, with the nodes that may have room for one.
struct Shape: Sendable {
    struct Key: Hashable {
        var pool: Int
        var magnitude: Room
        var makesWay: Bool
    }

    let key: Key
    var count = 0
    /// None needs less.
    var least = Room.unlimited
    /// None needs more.
    var most = Room()
    /// None has ever needed less; so what is known of the nodes still holds after a time in which no job waited.
    var floor = Room.unlimited
    /// A node enters when an end leaves room there for the floor, and leaves when a pass finds it too full for that.
    var roomy = NodeSet()
}
