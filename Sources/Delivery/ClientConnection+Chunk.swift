// ClientConnection+Chunk.swift - when a message goes by BDAT, and what a host's answers show.
//
// Race      1 a faulty host answers a chunk twice; 2 the next chunk's replies are all one late;
//           3 its RCPT's 250 passes for the verdict. Only a 354 proves that replies are in step.
// See       ClientSession+Chunk.swift; Docs/Internals/Leases.md#bdat.

import NIOCore
import Networking
import NodeAPI
import SMTP

extension ClientConnection {
    /// A chunk that no 354 has followed yet.
    enum UncheckedChunk { case accepted, refused }

    private enum Window {
        /// Every host has room for this.
        static let leastBytes = 4096
        /// For the commands and TLS's records.
        static let spareBytes = 2048
    }

    /// Appends the whole transaction to `out`, as the final write. Mail that has met trouble before
    /// is likely to be refused again, and waits for 354.
    ///
    /// - Returns: false if the message needs DATA; then nothing has changed.
    func beginChunk(_ mail: ClientMail, of piece: Piece) -> Bool {
        guard self.session.canChunk(mail), self.owner.routing.chunking, self.opened == nil,
            let lease = piece.lease, lease.delivery.attempt <= 1, piece.tried.isEmpty,
            piece.restarts == 0, self.isInStep,
            !self.owner.shortcuts.knows(.breaksChunking, of: self.host)
        else { return false }
        let content = self.content(of: lease)
        guard self.fitsChunk(content.bytes), self.leaseSource.mayFinish(lease.delivery),
            self.session.begin(mail, content: content.parts, into: &self.out)
        else { return false }
        if let time = self.dotGuard { self.guardDot(for: time) }
        return true
    }

    private var isInStep: Bool {
        switch self.uncheckedChunk {
        case nil: true
        case .accepted: self.owner.shortcuts.knows(.answersChunksOnce, of: self.host)
        case .refused: false
        }
    }

    /// A host reads nothing while it checks the envelope. The guard would take a full window for a
    /// lost connection.
    private func fitsChunk(_ bytes: Int) -> Bool {
        guard self.dotGuard != nil else { return bytes <= BodyLimit.sliceBytes }
        guard bytes > Window.leastBytes else { return true }
        return bytes <= BodyLimit.finalBytes
            && bytes + Window.spareBytes <= self.context?.channel.transmitState()?.windowBytes ?? 0
    }

    func noteGoAhead() {
        guard self.uncheckedChunk.take() == .accepted else { return }
        self.owner.shortcuts.note(.answersChunksOnce, of: self.host)
    }

    /// Whether BDAT may have ended the connection. The host then gets DATA.
    func blamesChunk(for failure: ClientFailure) -> Bool {
        let isOrderly =
            failure.speaker == .host
            && (failure.reply.code == 421
                || self.session.refusals[0] != .finalDot
                    && [.mail, .recipient].contains(failure.stage))
        let isOutOfStep = failure.speaker == .us && failure.reply.enhanced?.subject == 5
        guard
            self.isChunked && failure.result != nil && !isOrderly
                || self.uncheckedChunk != nil && isOutOfStep
        else { return false }
        self.owner.shortcuts.note(.breaksChunking, of: self.host)
        return true
    }
}
