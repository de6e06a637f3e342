// TestKeys.swift - holds a test key to what its endpoint declares.
//
// Order     `RouteList` calls `checkTestKey` after it has read a request, and before any handler.
// See       TestKeyAccess; Docs/Internals/Access.md#test-keys.

package import API
import MailQueue
import Primitives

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
