// Facts.swift - optional named values that ride in log entries and rows, kept as their bytes.
//
// Format    for each value: u8 tag, varint length, bytes. Numbers are varints, texts UTF-8.
// Why       most entries have few of them or none, and every node would pay for decoding them.

private let factsBytesMax = 16_384

/// A small set of optional values. `Tag` names them; unknown tags are kept.
package struct Facts<Tag: RawRepresentable<UInt8>>: Hashable, Sendable {
    package static var bytesMax: Int { factsBytesMax }

    private var bytes: [UInt8] = []

    package init() {}

    package var isEmpty: Bool { self.bytes.isEmpty }
    package var byteCount: Int { self.bytes.count }

    package func has(_ tag: Tag) -> Bool { self.bytes.field(of: tag.rawValue) != nil }

    package subscript(text tag: Tag) -> String? {
        get {
            guard let value = self.bytes.field(of: tag.rawValue)?.value else { return nil }
            return self.bytes.withUnsafeBytes { String(decoding: $0.part(value), as: UTF8.self) }
        }
        set {
            guard var text = newValue else { return self.bytes.removeField(tag.rawValue) }
            text.withUTF8 { self.bytes.replaceField(tag.rawValue, by: UnsafeRawBufferPointer($0)) }
        }
    }

    /// Lends the value without copying it. An absent one is empty.
    package func withBytes(of tag: Tag, _ body: (UnsafeRawBufferPointer) -> Void) {
        let value = self.bytes.field(of: tag.rawValue)?.value ?? 0..<0
        self.bytes.withUnsafeBytes { body($0.part(value)) }
    }

    package subscript(bytes tag: Tag) -> [UInt8]? {
        get { self.bytes.field(of: tag.rawValue).map { Array(self.bytes[$0.value]) } }
        set {
            guard let newValue else { return self.bytes.removeField(tag.rawValue) }
            newValue.withUnsafeBytes { self.bytes.replaceField(tag.rawValue, by: $0) }
        }
    }

    package subscript(number tag: Tag) -> UInt64? {
        get {
            self.bytes.field(of: tag.rawValue).flatMap {
                self.bytes.varint(at: $0.value.lowerBound)?.value
            }
        }
        set {
            self.bytes.removeField(tag.rawValue)
            guard let newValue else { return }
            self.bytes.append(tag.rawValue)
            self.bytes.append(UInt8(max(1, (70 - newValue.leadingZeroBitCount) / 7)))
            self.bytes.append(varint: newValue)
        }
    }

    package mutating func set(_ tag: Tag, bytes value: UnsafeRawBufferPointer) {
        self.bytes.replaceField(tag.rawValue, by: value)
    }

    /// Sets a value unless the facts would then exceed `bytesMax`, where the other setters trap.
    ///
    /// - Returns: false if the value does not fit. The facts are then unchanged.
    @discardableResult
    package mutating func setIfFits(_ tag: Tag, bytes value: [UInt8]) -> Bool {
        let others = self.bytes.count - (self.bytes.field(of: tag.rawValue)?.whole.count ?? 0)
        guard others + Self.fieldBytes(value.count) <= Self.bytesMax else { return false }
        self[bytes: tag] = value
        return true
    }

    /// The size of a value of `count` bytes, together with its tag and its length.
    package static func fieldBytes(_ count: Int) -> Int {
        1 + max(1, (70 - UInt64(count).leadingZeroBitCount) / 7) + count
    }

    /// The memory is used again unless it is shared.
    package mutating func removeAll() { self.bytes.removeAll(keepingCapacity: true) }

    /// Replaces all values by one. The memory is used again unless it is shared.
    package mutating func reset(to tag: Tag, bytes value: UnsafeRawBufferPointer) {
        self.bytes.removeAll(keepingCapacity: true)
        self.bytes.replaceField(tag.rawValue, by: value)
    }

    package func encode(into writer: inout ByteWriter) { writer.blob(self.bytes) }

    package init(from reader: inout ByteReader) throws(CodecError) {
        self.bytes = try reader.blob(atMost: Self.bytesMax)
    }
}

// As methods of the generic `Facts`, these would need its type metadata at each call.
extension [UInt8] {
    /// A damaged field ends the search, so any bytes can be read.
    fileprivate func field(of tag: UInt8) -> (whole: Range<Int>, value: Range<Int>)? {
        var start = 0
        while start < self.count, let length = self.varint(at: start + 1),
            length.value <= UInt64(self.count - length.end)
        {
            let end = length.end + Int(length.value)
            if self[start] == tag { return (start..<end, length.end..<end) }
            start = end
        }
        return nil
    }

    @inline(__always)
    fileprivate func varint(at start: Int) -> (value: UInt64, end: Int)? {
        var (value, place) = (UInt64(0), start)
        while place < Swift.min(self.count, start + 10) {
            value |= UInt64(self[place] & 0x7F) << UInt64(7 * (place - start))
            place += 1
            if self[place - 1] < 0x80 { return (value, place) }
        }
        return nil
    }

    fileprivate mutating func removeField(_ tag: UInt8) {
        if let old = self.field(of: tag) { self.removeSubrange(old.whole) }
    }

    fileprivate mutating func replaceField(_ tag: UInt8, by value: UnsafeRawBufferPointer) {
        self.removeField(tag)
        self.reserveCapacity(Swift.max(96, self.count + value.count + 4))
        self.append(tag)
        self.append(varint: UInt64(value.count))
        self.append(contentsOf: value)
        invariant(self.count <= factsBytesMax, "the writer of a fact bounds its length")
    }

    fileprivate mutating func append(varint: UInt64) {
        var rest = varint
        while rest >= 0x80 {
            self.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        self.append(UInt8(rest))
    }
}
