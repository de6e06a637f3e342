// TestKeys.swift - restricts API keys that are meant for tests to what each endpoint allows.
//
// Test keys are often stored in CI systems, so they must neither see nor affect real mail.
// Each endpoint declares a `TestKeyAccess`, and refuses test keys by default. `RouteList` enforces
// the declaration with `checkTestKey`, after it has read the request and before the handler runs.
//
// An endpoint that declares `.testDataOnly` needs a second check, because only its handler knows
// whether a message or a key is for tests. The handler passes that fact to
// `checkAccess(isTestData:)`, or narrows its search if `reachesOnlyTestData` is true. The
// history and the queue need no such code: `Call.scope` and `Call.confined`, which confine every
// reader to its account, also confine a test key to test mail.
//
// For example, a test key's request for a message's kept content passes the first check. The second
// check refuses the request if the message turns out to be real mail.
//
// See       TestKeyAccess; Docs/Internals/Access.md#test-keys.

package import API
import Primitives
import QueueModel

extension Call {
    package var hasTestKey: Bool { self.caller.key?.isTest == true }

    /// `any`: one check serves all types of bodies.
    package func checkTestKey(_ access: TestKeyAccess, body: any Document = Nothing())
        throws(APIError)
    {
        guard self.hasTestKey else { return }
        switch access {
        case .allowed, .testDataOnly: return
        case .dryRunOnly where body.json["dry_run"]?.asFlag == true: return
        case .dryRunOnly(let reason), .refused(let reason): throw APIError(.forbidden, reason)
        }
    }

    package var reachesOnlyTestData: Bool { self.refusalOfRealData != nil }

    /// - Parameter isTestData: whether the request is about test mail, or about a test key.
    package func checkAccess(isTestData: Bool) throws(APIError) {
        if !isTestData, let refusal = self.refusalOfRealData { throw refusal }
    }

    private var refusalOfRealData: APIError? {
        guard self.hasTestKey, case .testDataOnly(let refusal) = self.endpoint.testKeys else {
            return nil
        }
        return refusal
    }
}
