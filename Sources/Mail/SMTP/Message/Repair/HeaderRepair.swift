// HeaderRepair.swift - repairs a malformed header from a client that may relay.
//
// Scripts and devices write headers that mail servers parse in different ways. A later host may
// then see another author, or fix the header and break our DKIM signature. So the header is
// repaired before anything here reads its fields. `StrayLines` fixes broken folding and a missing
// empty line. `AddressField` quotes display names, and converts domains to their ASCII form.
// It also completes a From that has only a name. `RepeatedFields` merges or drops repeated fields.
//
// For example, a script writes `Subject: Backup` and then its text, with no empty line between
// them. The repair inserts the empty line. A well-formed header passes unchanged.
//
// A header with a DKIM-Signature is never changed. That field may be the last one, so the input is
// buffered until the header ends. Only the first 128 KiB are buffered and repaired. The input may
// come in pieces of any size, with CRLF line ends. See RFC 6376 §5.3 and RFC 6409 §8.

package import struct NIOCore.ByteBuffer

/// A value repairs only one message.
package struct HeaderRepair: Sendable {
    package enum Limit {
        package static let headerBytes = 128 << 10
    }

    /// The start of the content. Its first `soughtBytes` have no empty line.
    private var held = ByteBuffer()
    private var soughtBytes = 0
    /// The offset of the first field, once it is known.
    private var start: Int?
    /// The header is over; what follows is not looked at.
    package private(set) var isDone = false
    package private(set) var repairs = RepairNotes()

    private let sender: String?

    /// - Parameter sender: the envelope's sender, which completes a From without an address.
    package init(sender: String? = nil) { self.sender = sender }

    /// A rule that gives every From one address completes that field later; see `FixedAuthor`.
    package init(sender: String, before rewriting: AddressRewriting) {
        self.init(sender: rewriting.fixedAuthor == nil ? sender : nil)
    }

    /// - Parameter isLast: nothing follows, so that nothing is kept back.
    package mutating func take(_ piece: consuming ByteBuffer, isLast: Bool) -> ByteBuffer? {
        if self.isDone { return piece }
        var input = self.held
        self.held = ByteBuffer()
        if input.readableBytes > 0 { input.writeBuffer(&piece) } else { input = piece }
        let repaired = input.withUnsafeReadableBytes { self.read($0, isLast: isLast) }
        if self.isDone { return repaired ?? input }
        self.held = input
        return nil
    }

    /// Returns all of `bytes` with their repairs, or nil if nothing changes or more input is
    /// needed.
    private mutating func read(_ bytes: UnsafeRawBufferPointer, isLast: Bool) -> ByteBuffer? {
        if self.start == nil {
            switch HeaderEditor.opening(of: bytes, isLast: isLast) {
            case .header(let start): self.start = start
            case .none: self.isDone = true
            case .unfinished: self.isDone = bytes.count > HeaderEditor.Limit.openingBytes
            }
        }
        guard let start else { return nil }
        let window = UnsafeRawBufferPointer(rebasing: bytes[..<min(bytes.count, Limit.headerBytes)])
        let emptyLine = self.findEmptyLine(window)
        let isCut = emptyLine == nil && bytes.count > window.count
        guard emptyLine != nil || isCut || isLast else { return nil }
        self.isDone = true
        let end = emptyLine ?? window.count
        guard start < end else { return nil }
        let first = self.repairFields(start..<end, of: bytes, isCut: isCut)
        guard first.hasStrayLine else { return self.conclude(first, of: bytes, from: start) }
        var edits = ByteEdits(bytes)
        let lines = StrayLines(bytes, start..<end, hasEmptyLine: emptyLine != nil)
        let mended = lines.repair(&edits)
        edits.finish(bytes.count)
        guard let whole = edits.out else { return self.conclude(first, of: bytes, from: start) }
        var second = whole.withUnsafeReadableBytes {
            self.repairFields(start..<mended.end, of: $0, isCut: isCut && mended.flaws == .fold)
        }
        second.flaws.formUnion(mended.flaws)
        second.out = second.out ?? whole
        return self.conclude(second, of: bytes, from: start)
    }

    private mutating func findEmptyLine(_ bytes: UnsafeRawBufferPointer) -> Int? {
        while let end = ByteSearch.lineFeed(bytes, from: self.soughtBytes) {
            self.soughtBytes = end
            guard end + 1 < bytes.count else { return nil }
            if bytes[end + 1] == 0x0D { return end + 1 }
            self.soughtBytes += 1
        }
        self.soughtBytes = bytes.count
        return nil
    }

    private struct Pass {
        var out: ByteBuffer?
        var flaws = RepairNotes.Flaws()
        var repeated = RepeatedFields()
        var isSigned = false
        /// The pass ended at a line that is not a field.
        var hasStrayLine = false
    }

    /// - Parameter isCut: the last field may go on after `header`.
    private func repairFields(
        _ header: Range<Int>, of all: UnsafeRawBufferPointer, isCut: Bool
    ) -> Pass {
        let bytes = UnsafeRawBufferPointer(rebasing: all[..<header.upperBound])
        var pass = Pass()
        var edits = ByteEdits(all)
        var at = header.lowerBound
        while at < bytes.count {
            guard let name = FieldName(bytes, at: at) else {
                pass.hasStrayLine = !isCut || FieldName.Line(bytes, at: at) != .unfinished
                break
            }
            var sought = at
            guard let end = HeaderEditor.fieldEnd(bytes, &sought, !isCut) else { break }
            pass.repeated.note(bytes, fieldAt: at)
            switch name.kind {
            case .signature: pass.isSigned = true
            case .from, .replyTo, .addresses:
                let value = name.valueStart..<end
                let isAuthor = name.kind == .from
                if isAuthor, let sender,
                    AddressField.complete(author: value, of: bytes, with: sender, &edits)
                {
                    pass.flaws.insert(.authorWithoutAddress)
                } else {
                    let flaws = AddressField.repair(value, of: bytes, isAuthor: isAuthor, &edits)
                    pass.flaws.formUnion(flaws)
                }
            case .identity, .hidden, .own, .other: break
            }
            at = end
        }
        edits.finish(all.count)
        pass.out = edits.out
        return pass
    }

    /// - Parameter input: the content, in case the pass has not changed it.
    private mutating func conclude(_ pass: Pass, of input: UnsafeRawBufferPointer, from start: Int)
        -> ByteBuffer?
    {
        self.repairs.done = pass.flaws
        var out = pass.out
        if pass.repeated.hasRepeat {
            let whole = out ?? ByteBuffer(bytes: input)
            out = whole.withUnsafeReadableBytes { bytes in
                var edits = ByteEdits(bytes)
                self.repairs.add(pass.repeated.repair(bytes, from: start, &edits))
                edits.finish(bytes.count)
                return edits.out ?? whole
            }
        }
        guard pass.isSigned else { return out }
        self.repairs.withdraw()
        return nil
    }
}
