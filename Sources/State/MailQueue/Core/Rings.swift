// Rings.swift - circular lists and reusable rows, both addressed by slot.

/// Links for any number of circular lists. A slot is in at most one; the owner keeps its first.
struct Rings {
    private var links: [(previous: UInt32, next: UInt32)] = []

    func contains(_ slot: UInt32) -> Bool {
        Int(slot) < self.links.count && self.links[Int(slot)].next != Slot.none
    }

    func next(after slot: UInt32) -> UInt32 { self.links[Int(slot)].next }

    /// Appends or removes `slot`, unless it already is where `belongs` says.
    mutating func place(_ slot: UInt32, in first: inout UInt32, if belongs: Bool) {
        guard belongs != self.contains(slot) else { return }
        if belongs { self.append(slot, &first) } else { self.remove(slot, &first) }
    }

    func slots(from first: UInt32) -> [UInt32] {
        guard first != Slot.none else { return [] }
        var slots = [first]
        while case let next = self.next(after: slots[slots.count - 1]), next != first {
            slots.append(next)
        }
        return slots
    }

    private mutating func append(_ slot: UInt32, _ first: inout UInt32) {
        while self.links.count <= Int(slot) { self.links.append((Slot.none, Slot.none)) }
        guard first != Slot.none else {
            self.links[Int(slot)] = (slot, slot)
            first = slot
            return
        }
        let last = self.links[Int(first)].previous
        self.links[Int(slot)] = (last, first)
        self.links[Int(last)].next = slot
        self.links[Int(first)].previous = slot
    }

    private mutating func remove(_ slot: UInt32, _ first: inout UInt32) {
        let (previous, next) = self.links[Int(slot)]
        self.links[Int(previous)].next = next
        self.links[Int(next)].previous = previous
        self.links[Int(slot)] = (Slot.none, Slot.none)
        if first == slot { first = next == slot ? Slot.none : next }
    }
}

/// Rows that are found by key and addressed by slot. A removed row's slot is used again.
struct KeyedRows<Key: Hashable, Row> {
    private var rows: [Row] = []
    private var free: [UInt32] = []
    private var slots: [Key: UInt32] = [:]

    var count: Int { self.slots.count }

    /// A getter and a setter would copy the whole row for each access to one of its fields.
    subscript(slot: UInt32) -> Row {
        @inline(__always) _read { yield self.rows[Int(slot)] }
        @inline(__always) _modify { yield &self.rows[Int(slot)] }
    }

    /// The slots in use. Their order must not reach any result.
    var unordered: some Sequence<UInt32> { self.slots.values }

    func find(_ key: Key) -> UInt32? { self.slots[key] }

    mutating func insert(_ row: Row, for key: Key) -> UInt32 {
        let slot = self.free.popLast() ?? UInt32(self.rows.count)
        if Int(slot) == self.rows.count { self.rows.append(row) } else { self[slot] = row }
        self.slots[key] = slot
        return slot
    }

    mutating func remove(_ key: Key) {
        if let slot = self.slots.removeValue(forKey: key) { self.free.append(slot) }
    }
}
