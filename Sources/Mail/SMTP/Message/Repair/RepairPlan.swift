// RepairPlan.swift - the first reading of a message that needs repair: which parts must change.
//
// Why       a part's header names its encoding, but comes before the line that makes one necessary.
// Takes     the message in pieces of any size.
// Never     plans a change within `multipart/signed`, or to a message with a DKIM-Signature.
// Limits    `MIMEReader.Limit`; and a few bytes for each part that must change.

package import struct NIOCore.ByteBuffer

package enum RepairGoal: Sendable {
    /// No line above 998 bytes.
    case shortLines
    /// For what scripts and people write: also a header in ASCII, no NUL, and no 8-bit text
    /// without a Content-Type.
    case labelled
    /// For a message that a report returns: all in 7 bits, signed parts too (RFC 6522 §3).
    case sevenBit
}

package struct RepairPlan: Sendable {
    /// What was seen in a text that must change.
    struct Text: Sendable {
        var flaws = RepairNotes.Flaws()
        /// Only looked for in a part without a Content-Type.
        var hasEightBit = false
        var isUTF8 = true
        /// False for the text before and after the parts of a multipart.
        var isLeaf = true
    }

    struct Findings: Sendable {
        let goal: RepairGoal
        /// By the part's number.
        var texts: [Int: Text] = [:]
        var repairs = RepairNotes()
        fileprivate var hasSignature = false
        fileprivate var current = Text()
    }

    private var reader: MIMEReader
    private(set) var findings: Findings

    package init(_ goal: RepairGoal) {
        self.reader = MIMEReader(entersSigned: goal == .sevenBit)
        self.findings = Findings(goal: goal)
    }

    /// After `finish`. If nothing is to be done, a `MessageRepair` must not be made.
    package var repairs: RepairNotes { self.findings.repairs }

    package mutating func take(_ piece: ByteBuffer) {
        self.reader.take(piece) { self.findings.take($0, of: $1) }
    }

    package mutating func finish() {
        self.reader.finish { self.findings.take($0, of: $1) }
        if self.findings.hasSignature { self.findings.repairs.withdraw() }
    }
}

extension RepairPlan.Findings {
    /// The goal for `part`: an attached message is somebody else's writing.
    func goal(of part: MIMEReader.Part) -> RepairGoal {
        self.goal == .labelled && part.isAttached ? .shortLines : self.goal
    }

    func flaws(ofField bytes: [UInt8], of part: MIMEReader.Part) -> RepairNotes.Flaws {
        var lengths = LineLengths()
        bytes.withUnsafeBytes { lengths.scan($0) }
        let hasForeign =
            self.goal(of: part) != .shortLines && bytes.contains { $0 == 0 || $0 > 0x7F }
        return RepairNotes.Flaws().union(lengths.hasLongLine ? .longLine : []).union(
            hasForeign ? .bytes : [])
    }

    func flaws(of segment: LineCutter.Segment, of part: MIMEReader.Part) -> RepairNotes.Flaws {
        let flaws: RepairNotes.Flaws = segment.isOfLongLine ? .longLine : []
        let goal = self.goal(of: part)
        guard goal != .shortLines else { return flaws }
        let highest: UInt8 = goal == .labelled && part.type != nil ? 0xFF : 0x7F
        return segment.bytes.contains { $0 == 0 || $0 > highest } ? flaws.union(.bytes) : flaws
    }

    /// The field without its flaws; nil if it must stay as it is.
    func rewritten(field bytes: [UInt8], name: String, of part: MIMEReader.Part) -> [UInt8]? {
        // An encoded boundary would no longer be the one in the body.
        let keepsBytes = name == "content-type" && part.kind == .unreadable
        return FieldWriter.rewritten(bytes, for: keepsBytes ? .shortLines : self.goal(of: part))
    }

    fileprivate mutating func take(_ event: MIMEReader.Event, of part: MIMEReader.Part) {
        switch event {
        case .field(let name, let bytes):
            if name == "dkim-signature", part.number == 0, self.goal != .sevenBit {
                self.hasSignature = true
            }
            let flaws = self.flaws(ofField: bytes, of: part)
            guard !flaws.isEmpty else { return }
            let lines = self.rewritten(field: bytes, name: name, of: part)
            let left = lines.map { self.flaws(ofField: $0, of: part) } ?? flaws
            self.repairs.left.formUnion(left)
            if lines != nil { self.repairs.done.formUnion(flaws) }
        case .headerBytes(let bytes, let isOfLongLine):
            self.repairs.left.formUnion(self.flaws(ofField: bytes, of: part).subtracting(.longLine))
            if isOfLongLine { self.repairs.left.insert(.longLine) }
        case .boundary(let segment): self.repairs.left.formUnion(self.flaws(of: segment, of: part))
        case .text(let segment):
            self.current.flaws.formUnion(self.flaws(of: segment, of: part))
            guard part.type == nil, segment.bytes.contains(where: { $0 > 0x7F }) else { return }
            self.current.hasEightBit = true
            if String(validating: segment.bytes, as: UTF8.self) == nil {
                self.current.isUTF8 = false
            }
        case .textEnd: self.endText(of: part)
        case .headerEnd, .unclosed: break
        }
    }

    private mutating func endText(of part: MIMEReader.Part) {
        var text = self.current
        text.isLeaf = part.kind == .text || part.kind == .other
        self.current = RepairPlan.Text()
        guard !text.flaws.isEmpty else { return }
        let mayChange =
            switch part.kind {
            case .text, .other: part.encoding != .unknown
            // Without any part, mail programs show this text.
            case .multipart: part.hasParts
            case .message, .report, .unreadable: false
            }
        if mayChange {
            self.texts[part.number] = text
            self.repairs.done.formUnion(text.flaws)
        } else {
            self.repairs.left.formUnion(text.flaws)
            if part.isSigned { self.repairs.isSigned = true }
        }
    }
}
