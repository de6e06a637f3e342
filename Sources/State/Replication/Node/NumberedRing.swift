// NumberedRing.swift - a map from ascending numbers to values, removed roughly in order.
//
// Cost      O(1) for the usual operations. A long-lived value costs one slot per later number.
// Inlinable so that `Node`, which uses it for every command, gets code for its own type of value.

public import DequeModule
public import Primitives

/// Values indexed by number, starting at the lowest number still present.
@usableFromInline package struct NumberedRing<Value> {
    @usableFromInline var slots: Deque<Value?>
    /// The number of the first slot.
    @usableFromInline var first: UInt64 = 1
    @usableFromInline package internal(set) var count = 0

    @inlinable package init(capacity: Int) { self.slots = Deque(minimumCapacity: capacity) }

    @inlinable package var isEmpty: Bool { self.count == 0 }

    /// A range that includes every number with a value.
    @inlinable package var numbers: Range<UInt64> {
        self.first..<self.first + UInt64(self.slots.count)
    }

    /// The value of `number`; nil: there is none.
    @inlinable package subscript(number: UInt64) -> Value? {
        guard self.numbers.contains(number) else { return nil }
        return self.slots[Int(number - self.first)]
    }

    @inlinable package mutating func update(_ number: UInt64, _ value: Value) {
        invariant(self[number] != nil, "only what is there is replaced")
        self.slots[Int(number - self.first)] = value
    }

    /// Inserts a value. Numbers may arrive in any order, but each holds only one value.
    @inlinable package mutating func insert(_ value: Value, at number: UInt64) {
        if self.slots.isEmpty { self.first = number }
        if number < self.first { self.prependSlots(self.first - number) }
        while number > self.first + UInt64(self.slots.count) { self.slots.append(nil) }
        if number == self.first + UInt64(self.slots.count) {
            self.slots.append(value)
        } else {
            invariant(self[number] == nil, "a number has one value")
            self.slots[Int(number - self.first)] = value
        }
        self.count += 1
    }

    /// Adds slots at the front for a late number that is lower than all present ones.
    @inlinable mutating func prependSlots(_ count: UInt64) {
        self.slots.prepend(contentsOf: repeatElement(nil, count: Int(count)))
        self.first -= count
    }

    /// Takes the value of `number` out; nil: there is none.
    @inlinable package mutating func remove(_ number: UInt64) -> Value? {
        guard self.numbers.contains(number), let value = self.slots[Int(number - self.first)].take()
        else { return nil }
        self.count -= 1
        // Avoid `Deque.first`: in unoptimized builds each call allocates twice.
        while !self.slots.isEmpty, self.slots[0] == nil {
            _ = self.slots.popFirst()
            self.first += 1
        }
        return value
    }

    @inlinable package mutating func removeAll() {
        self.slots.removeAll(keepingCapacity: true)
        self.count = 0
        self.first = 1
    }
}
