// SpamRuling.swift - the judge's decision about an account's earlier refusals for spam.
//
// `apply` counts each refusal for spam at once, but does not know whose fault the refusal is. The
// node that has heard the refusal learns that from a later reply. The node then adds its ruling to
// the verdict for that reply, so the ruling reaches the log without a command of its own.
//
// Format    for each ruling: the account as a string, bool is confirmed, varint recipients.
// See       NodeJudge+Spam.swift, which decides; BrakeRecord, which counts; SpamEvidence, which
//           confirms refusals in the judge's place from `FeatureLevel.streamPauses` on.

import Primitives
package import SMTP

package struct SpamRuling: Equatable, Sendable {
    /// One verdict carries at most this many rulings.
    package static let countMax = 16

    package let account: String
    /// True means that the account is at fault. False means that the refusals do not count.
    package let isConfirmed: Bool
    package let recipients: UInt64

    package init(account: String, isConfirmed: Bool, recipients: UInt64) {
        self.account = account
        self.isConfirmed = isConfirmed
        self.recipients = recipients
    }
}

extension Verdict {
    package mutating func carry(_ rulings: [SpamRuling]) {
        guard !rulings.isEmpty else { return }
        var writer = ByteWriter()
        for ruling in rulings {
            writer.string(ruling.account)
            writer.bool(ruling.isConfirmed)
            writer.varint(ruling.recipients)
        }
        self.facts[bytes: .spamRulings] = writer.bytes
    }

    package var spamRulings: [SpamRuling] {
        guard let bytes = self.facts[bytes: .spamRulings] else { return [] }
        var reader = ByteReader(bytes)
        var rulings: [SpamRuling] = []
        do throws(CodecError) {
            while reader.remaining > 0, rulings.count < SpamRuling.countMax {
                rulings.append(
                    SpamRuling(
                        account: try reader.string(atMost: 255), isConfirmed: try reader.bool(),
                        recipients: try reader.varint()))
            }
        } catch {
            return []  // as in `Facts`, a damaged value counts as absent
        }
        return rulings
    }
}
