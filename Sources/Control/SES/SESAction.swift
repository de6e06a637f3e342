// SESAction.swift - the operations of version 1 that are served, and the refusal of all others.

package import API

/// The operations of version 1. The raw values are those of the form's `Action`.
package enum SESAction: String, Sendable {
    case sendEmail = "SendEmail"
    case sendRawEmail = "SendRawEmail"
    case getSendQuota = "GetSendQuota"
    case getAccountSendingEnabled = "GetAccountSendingEnabled"
    case getSendStatistics = "GetSendStatistics"
    case listIdentities = "ListIdentities"
    case getIdentityVerificationAttributes = "GetIdentityVerificationAttributes"
    case listVerifiedEmailAddresses = "ListVerifiedEmailAddresses"

    /// Clients ask for the quota before they send, so that needs no more than sending does.
    package var permission: Permission {
        switch self {
        case .sendEmail, .sendRawEmail, .getSendQuota, .getAccountSendingEnabled: .send
        case .getSendStatistics, .listIdentities, .listVerifiedEmailAddresses,
            .getIdentityVerificationAttributes:
            .readAccount
        }
    }

    package var testKeys: TestKeyAccess {
        switch self {
        case .sendEmail, .sendRawEmail, .getSendQuota, .getAccountSendingEnabled,
            .getSendStatistics, .listIdentities, .listVerifiedEmailAddresses,
            .getIdentityVerificationAttributes:
            .allowed
        }
    }
}

extension SESError {
    package static func unknown(operation name: String) -> Self {
        Self(
            .unknownOperation,
            "\(name.shown) is not served: Posthouse has SES's operations for sending without "
                + "stored templates, the quota, suppression and identities")
    }
}

extension String {
    /// A client's text of any length, for an error message.
    package var shown: String {
        String(decoding: self.utf8.prefix(300), as: UTF8.self).debugDescription
    }
}
