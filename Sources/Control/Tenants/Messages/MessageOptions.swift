// MessageOptions.swift - what a request says about its message besides addresses and content.
//
// Takes     the members of a JSON request, or the query beside a whole message.

import API
import MailPolicy
import Networking
import Primitives
import SMTP
import Settings

extension Injection {
    /// An empty text counts as absent.
    mutating func set(
        tags: [(name: String, value: String)], list: String?, sendAt: String?, expiresIn: String?
    ) throws(APIError) {
        do {
            for (name, value) in tags { try self.tags.add(name: name, value: value) }
        } catch {
            throw error.apiError
        }
        if let list, !list.isEmpty {
            guard let name = MailList.name(list) else {
                throw .invalid("list takes \(MailList.rule)")
            }
            self.list = name
        }
        if let sendAt, !sendAt.isEmpty { self.sendAt = try Self.time(sendAt) }
        if let expiresIn, !expiresIn.isEmpty {
            guard let span = Timing.limit(expiresIn) else {
                throw .invalid("expires_in takes \(Timing.limitForm)")
            }
            self.expiresIn = span
        }
    }

    mutating func set(stream text: String?) throws(APIError) {
        guard let text, !text.isEmpty else { return }
        self.stream = StreamMark(label: text)
        guard self.stream != nil else { throw .invalid("stream takes \(StreamMark.rule)") }
    }

    private static func time(_ text: String) throws(APIError) -> WallTime {
        // A guessed zone would send the mail at the wrong hour, which cannot be undone.
        guard case .absolute(let time, hasZone: true)? = StatedTime(text) else {
            throw .invalid("send_at takes a time with its zone, such as 2027-03-02T09:00:00+01:00")
        }
        guard time - SystemClock.wallTime() <= Timing.aheadMax else {
            throw .invalid("send_at is more than 30 days ahead")
        }
        return time
    }
}

extension DraftFault {
    var apiError: APIError {
        switch self {
        case .invalid(let reason): .invalid(reason)
        case .tooLarge(let limit): .tooLarge(limit: limit)
        }
    }
}
