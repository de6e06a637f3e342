// TestKeyAccess.swift - what a test key may do at an endpoint.
//
// Why       test keys lie in CI systems, so they must neither see nor affect real mail.
// See       HTTPServer's TestKeys, which checks it; Docs/Internals/Access.md#test-keys.

package enum TestKeyAccess: Sendable {
    /// The key may do all that its role permits. The answer must tell nothing about real mail.
    case allowed
    /// The key gets 403 with this reason.
    case refused(String)
    /// The key gets 403 with this reason, unless the body has `"dry_run": true`.
    case dryRunOnly(String)
    /// The key reaches only test mail and test keys, and gets this error for others. Only the
    /// handler knows what a request is about, so it must call `Call.checkAccess(isTestData:)`, obey
    /// `Call.reachesOnlyTestData`, or read through the caller's scope or confined queue filter.
    case testDataOnly(APIError)

    /// An endpoint that declares nothing has this.
    package static let closed = refused("a test key cannot use this endpoint")

    /// The endpoint reads the queue or the history, where real mail does not exist for the key.
    package static let ownMail = testDataOnly(APIError(.noSuchMessage, "no such test message"))
}
