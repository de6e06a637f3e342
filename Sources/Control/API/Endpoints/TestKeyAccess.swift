// TestKeyAccess.swift - what a test key may do at an endpoint.
//
// Why       test keys lie in CI systems, so they must not affect real mail or read its content.
// See       HTTPServer's TestKeys, which checks it; Docs/Internals/Access.md#test-keys.

package enum TestKeyAccess: Sendable {
    /// The key may do all that its role permits.
    case allowed
    /// The key gets 403 with this reason.
    case refused(String)
    /// The key gets 403 with this reason, unless the body has `"dry_run": true`.
    case dryRunOnly(String)
    /// The key reaches only test mail and test keys, and gets this error for others. Only the
    /// handler knows what a request is about, so it must call `Call.checkAccess(isTestData:)` or
    /// obey `Call.reachesOnlyTestData`.
    case testDataOnly(APIError)

    /// An endpoint that declares nothing has this.
    package static let closed = refused("a test key cannot use this endpoint")
}
