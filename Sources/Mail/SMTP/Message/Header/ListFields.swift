// ListFields.swift - what a message's header says about lists and bulk mail.
//
// Why       MediaWiki writes List-Unsubscribe into every message, and Redmine writes List-Id, also
//           into a password reset. So those fields only suggest bulk mail. Newsletters and list
//           managers add List-Unsubscribe-Post or List-Post, which prove a mailing.
//           `Precedence: bulk` also only suggests bulk mail.
// Gives     that evidence, the list's id, and whether the list is a discussion list.
// Takes     the values of those fields from `HeaderScanner`, in pieces of any size.
// Standard  RFC 2369 §3.4 (List-Post), RFC 2919 (List-Id), RFC 8058 (List-Unsubscribe-Post).

package struct ListFields: Equatable, Sendable {
    enum Name { case id, post, unsubscribe, unsubscribePost, precedence }

    /// Values of fields, with one lower-case letter in each byte.
    private enum Word {
        static let bulk: UInt64 = 0x6275_6C6B
        static let no: UInt64 = 0x6E6F
    }

    /// The header has List-Post or List-Unsubscribe-Post.
    package private(set) var provesMailing = false
    /// The field whose value is being read.
    private(set) var current: Name?
    private var hasID = false
    private var hasUnsubscribe = false
    /// The last bytes of the first such field, in lower case, without blanks and up to a comment.
    private var precedence: UInt64 = 0
    private var post: UInt64 = 0
    /// What the first List-Id has in its last angle brackets, or its whole value if it has none.
    private var id: [UInt8] = []
    private var isIDComplete = false

    package init() {}

    /// The header has List-Id or List-Unsubscribe, or its first Precedence is "bulk".
    package var suggestsBulk: Bool {
        self.hasID || self.hasUnsubscribe || self.precedence == Word.bulk
    }

    /// The identifier in the first List-Id field, in the form that suppression entries have.
    package var listID: String? { self.id.isEmpty ? nil : MailList.discussionID(self.id) }

    /// Whether readers can post to the list. An announcement list has no List-Post, or one that
    /// says "NO".
    package var takesPosts: Bool { self.post != 0 && self.post != Word.no }

    /// The List-Id of a list to which readers can post.
    package var discussionList: String? { self.takesPosts ? self.listID : nil }

    /// - Parameter name: nil for any other field.
    mutating func begin(_ name: Name?) {
        self.current = nil
        switch name {
        case .id:
            if !self.hasID { self.current = .id }
            self.hasID = true
        case .post:
            if self.post == 0 { self.current = .post }
            self.provesMailing = true
        case .unsubscribe: self.hasUnsubscribe = true
        case .unsubscribePost: self.provesMailing = true
        case .precedence: if self.precedence == 0 { self.current = .precedence }
        case nil: break
        }
    }

    /// Reads a part of the current field's value.
    mutating func take(_ bytes: Slice<UnsafeRawBufferPointer>) {
        for byte in bytes where byte > 0x20 {
            switch self.current {
            case .id: self.takeID(byte)
            case _ where byte == UInt8(ascii: "("): self.current = nil
            case .post: self.post = self.post << 8 | UInt64(Syntax.lower(byte))
            case .precedence: self.precedence = self.precedence << 8 | UInt64(Syntax.lower(byte))
            case .unsubscribe, .unsubscribePost, nil: return
            }
        }
    }

    private mutating func takeID(_ byte: UInt8) {
        if byte == UInt8(ascii: "<") {
            self.id.removeAll(keepingCapacity: true)
            self.isIDComplete = false
        } else if byte == UInt8(ascii: ">") {
            self.isIDComplete = true
        } else if !self.isIDComplete, self.id.count < MailList.discussionIDBytesMax {
            if self.id.isEmpty { self.id.reserveCapacity(MailList.discussionIDBytesMax) }
            self.id.append(byte)
        }
    }
}
