import DKIM
import Primitives
import Settings
import Testing

@testable import Delivery

@Suite("Signatures kept for retries")
struct SignatureCacheTests {
    private static let made = Signatures(
        author: .failure(.noFrom), choice: KeyChoice(), settings: Settings.DKIM())

    /// Mail that leaves at once displaces all recent signatures.
    private static func flood(_ cache: inout SignatureCache, from first: UInt64) {
        for number in 0..<UInt64(SignatureCache.Limit.recent) {
            cache.store(Self.made, of: DeliveryBench.queueID(first + number))
        }
    }

    @Test(arguments: [true, false])
    func `they outlast a retry only if it is deferred again`(isDeferredAgain: Bool) {
        var cache = SignatureCache()
        let message = DeliveryBench.queueID(1)
        cache.store(Self.made, of: message)
        cache.keepForRetry(message)
        Self.flood(&cache, from: 100_000)
        #expect(cache[message] != nil)
        cache.store(Self.made, of: message)
        if isDeferredAgain { cache.keepForRetry(message) }
        Self.flood(&cache, from: 200_000)
        #expect((cache[message] != nil) == isDeferredAgain)
    }
}
