// SESError.swift - a refusal, with the code and status by which an AWS SDK decides about a retry.
//
// Rule      SDKs repeat a request after `throttled`, `unavailable` and `fault`, and after no other.

/// The two protocols of Amazon SES.
package enum SESVersion: Sendable {
    /// `POST /` with a form; answers are XML.
    case v1
    /// JSON below `/v2/email/`.
    case v2
}

package struct SESError: Error, Equatable, Sendable {
    package enum Cause: Sendable {
        case unsigned, malformedSignature, unknownKey, wrongSignature, denied
        case unknownOperation, invalid, badToken, notFound, exists, limit
        case rejected
        case throttled, unavailable, fault
    }

    package var cause: Cause
    /// A sentence for people.
    package var message: String

    package init(_ cause: Cause, _ message: String) {
        (self.cause, self.message) = (cause, message)
    }

    package static func invalid(_ message: String) -> Self { Self(.invalid, message) }

    package func status(in version: SESVersion) -> Int {
        switch self.cause {
        case .unsigned, .unknownKey, .wrongSignature, .denied: 403
        case .malformedSignature, .invalid, .badToken, .exists, .limit, .rejected: 400
        case .unknownOperation, .notFound: version == .v1 ? 400 : 404
        case .throttled: version == .v1 ? 400 : 429
        case .unavailable: 503
        case .fault: 500
        }
    }

    package func code(in version: SESVersion) -> String {
        let (v1, v2) =
            switch self.cause {
            case .unsigned: ("MissingAuthenticationToken", "MissingAuthenticationTokenException")
            case .malformedSignature: ("IncompleteSignature", "IncompleteSignatureException")
            case .unknownKey: ("InvalidClientTokenId", "UnrecognizedClientException")
            case .wrongSignature: ("SignatureDoesNotMatch", "InvalidSignatureException")
            case .denied: ("AccessDenied", "AccessDeniedException")
            case .unknownOperation: ("InvalidAction", "UnknownOperationException")
            case .invalid: ("InvalidParameterValue", "BadRequestException")
            case .badToken: ("InvalidParameterValue", "InvalidNextTokenException")
            case .notFound: ("InvalidParameterValue", "NotFoundException")
            case .exists: ("AlreadyExists", "AlreadyExistsException")
            case .limit: ("LimitExceeded", "LimitExceededException")
            case .rejected: ("MessageRejected", "MessageRejected")
            case .throttled: ("Throttling", "TooManyRequestsException")
            case .unavailable: ("ServiceUnavailable", "ServiceUnavailableException")
            case .fault: ("InternalFailure", "InternalFailure")
            }
        return version == .v1 ? v1 : v2
    }
}
