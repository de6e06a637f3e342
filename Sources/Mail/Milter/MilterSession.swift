// MilterSession.swift - one connection to a filter, from the negotiation to its end.
//
// Takes     events of the SMTP session, and the filter's bytes.
// Gives     packets, appended to the driver's buffer; one Action per `next`.
// Never     sockets, clocks or the decision what a failure means: Admission/Filters has those.
// Limits    `MilterLimit`.
//
//   negotiating → idle ⇄ awaiting(stage) → failed, from any state

import Primitives

package import struct NIOCore.ByteBuffer

package struct MilterSession: Sendable {
    package enum Action: Equatable {
        /// All input is consumed.
        case read
        /// The negotiation is over; events may be sent.
        case ready
        /// The filter is still working: restart its timeout.
        case progress
        /// Takes effect only if a verdict follows.
        case change(MilterChange)
        case verdict(MilterVerdict)
        /// Close the connection. The last action.
        case failed(MilterFault)
    }

    /// What the driver does after `send`.
    package struct Sent: Equatable {
        /// To be written after the buffer; a large piece of the body is not copied.
        package var following: ByteBuffer?
        /// Flush, and send nothing more until the verdict.
        package var awaitsVerdict = false
    }

    private enum State: Equatable {
        case negotiating
        case idle
        case awaiting(MilterStage)
        case failed
    }

    /// What the filter knows of the current message.
    private enum Message {
        case none
        case open
        /// Its end was answered with "continue".
        case passed
        /// Its end was answered otherwise.
        case judged
    }

    /// Smaller pieces of the body are copied into the buffer, to save a write.
    private static let copiedBytes = 16 << 10

    package private(set) var options = MilterOptions()
    private var state = State.negotiating
    private var message = Message.none
    /// The filter wants no further events of this stage in a row.
    private var skipped: MilterStage?
    private var input = ByteBuffer()

    /// Writes our offer; flush it.
    package init(into out: inout ByteBuffer) {
        let offer = MilterOptions.offer
        out.writePacket(UInt8(ascii: "O")) {
            $0.writeMultipleIntegers(offer.version, offer.actions, offer.flags)
        }
    }

    package func wants(_ stage: MilterStage) -> Bool {
        self.options.wants(stage) && self.skipped != stage
    }

    /// Writes the event if the filter wants it. Its macros are written anyway, since filters read
    /// them at later stages.
    package mutating func send(
        _ event: MilterEvent, _ facts: MilterFacts, into out: inout ByteBuffer
    ) -> Sent {
        invariant(self.state == .idle, "one event at a time")
        if case .recipient(_, _, .some) = event, !self.options.wantsRefusedRecipients {
            return Sent()
        }
        let stage = event.stage
        if self.skipped != stage { self.skipped = nil }
        // Postfix aborts finished messages too, and filters are tested with it.
        if stage == .sender || stage == .hello || stage == .unknown { self.abort(into: &out) }
        if stage == .sender { self.message = .open }
        self.writeMacros(event, facts, into: &out)
        guard self.wants(stage) else { return Sent() }
        var sent = Sent(awaitsVerdict: self.options.answers(stage))
        if sent.awaitsVerdict { self.state = .awaiting(stage) }
        guard case .body(let piece) = event else {
            let spaces = self.options.hasLeadingSpaces
            out.writePacket(stage.rawValue) { $0.write(event, leadingSpaces: spaces) }
            return sent
        }
        out.writePacket(stage.rawValue, following: piece.readableBytes)
        if piece.readableBytes > Self.copiedBytes {
            sent.following = piece
        } else {
            out.writeImmutableBuffer(piece)
        }
        return sent
    }

    private func writeMacros(_ event: MilterEvent, _ facts: MilterFacts, into out: inout ByteBuffer)
    {
        let macros = self.options.macros(at: event.stage)
        guard !macros.isEmpty else { return }
        out.writePacket(UInt8(ascii: "D")) { out in
            out.writeInteger(event.stage.rawValue)
            for macro in macros {
                guard let value = facts.value(of: macro, at: event) else { continue }
                out.writeNullTerminatedString(macro.rawValue)
                out.writeNullTerminatedString(value)
            }
        }
    }

    /// The filter has a message whose end it has not judged.
    package var hasOpenMessage: Bool { self.message == .open }

    /// Makes the filter forget the current message.
    package mutating func abort(into out: inout ByteBuffer) {
        if self.message != .none { out.writePacket(UInt8(ascii: "A")) }
        self.message = .none
        self.skipped = nil
    }

    /// Whether the connection can serve another SMTP session. libmilter takes that request only
    /// right after it has let a message pass. At any other time it ignores the request and then
    /// the next client's address, without an answer.
    package var isReusable: Bool {
        self.state == .idle && self.message == .passed && self.options.version >= 6
    }

    /// Ends the SMTP session. Unless `reusing`, close the connection afterwards.
    package mutating func quit(reusing: Bool, into out: inout ByteBuffer) {
        invariant(!reusing || self.isReusable, "only a reusable connection is reused")
        guard self.state == .idle else { return }
        if self.hasOpenMessage { self.abort(into: &out) }
        self.message = .none
        out.writePacket(UInt8(ascii: reusing ? "K" : "Q"))
    }

    // MARK: The filter's answers

    package mutating func receive(_ bytes: consuming ByteBuffer) {
        if self.input.readableBytes == 0 {
            self.input = bytes
        } else {
            self.input.discardReadBytes()
            self.input.writeBuffer(&bytes)
        }
    }

    package mutating func next() -> Action {
        guard self.state != .failed else { return .read }
        do {
            guard let (code, data) = try self.packet() else { return .read }
            return try self.take(code, data)
        } catch {
            self.state = .failed
            return .failed(error)
        }
    }

    private mutating func packet() throws(MilterFault) -> (UInt8, ByteBuffer)? {
        guard let length: UInt32 = self.input.getInteger(at: self.input.readerIndex) else {
            if self.input.readableBytes == 0 { self.input = ByteBuffer() }
            return nil
        }
        guard (1...MilterLimit.packetBytes + 1).contains(Int(length)) else {
            throw .packetSize(length)
        }
        guard var data = self.input.readLengthPrefixedSlice(as: UInt32.self),
            let code = data.readInteger(as: UInt8.self)
        else { return nil }
        return (code, data)
    }

    private mutating func take(_ code: UInt8, _ data: ByteBuffer) throws(MilterFault) -> Action {
        if code == UInt8(ascii: "p") { return .progress }
        switch self.state {
        case .negotiating:
            guard code == UInt8(ascii: "O") else { throw .outOfTurn(code) }
            var data = data
            self.options = try MilterOptions(&data)
            try self.endTurn()
            return .ready
        case .awaiting(let stage):
            if let verdict = try MilterVerdict(code, data) {
                try self.endTurn()
                if code == UInt8(ascii: "s") { self.skipped = stage }
                if stage == .endOfMessage { self.message = verdict == .proceed ? .passed : .judged }
                return .verdict(verdict)
            }
            guard stage == .endOfMessage,
                let change = try MilterChange(
                    code, data, leadingSpaces: self.options.hasLeadingSpaces)
            else { throw .outOfTurn(code) }
            return .change(change)
        case .idle, .failed: throw .outOfTurn(code)
        }
    }

    /// A further packet would be taken for the answer to the next event, so it voids this one.
    private mutating func endTurn() throws(MilterFault) {
        while let (code, _) = try self.packet() {
            guard code == UInt8(ascii: "p") else { throw .outOfTurn(code) }
        }
        self.state = .idle
    }
}
