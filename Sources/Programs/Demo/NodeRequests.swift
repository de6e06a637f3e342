// NodeRequests.swift - asks a node of the demo, which may have been killed a moment ago.

import API
import NIOCore
import Networking
import Primitives

extension HTTPEndpoint where Parameters == Nothing, Request == Nothing {
    /// The body of a 200; nil: there is none.
    func bytes(_ query: Query = Query(), at port: Int, on group: any EventLoopGroup) async
        -> [UInt8]?
    {
        let client = HTTPClient(
            host: "127.0.0.1", port: port, timeout: .total(.seconds(3)), security: nil)
        let request = HTTPClient.Request(
            self.declaration.method.rawValue, self.target(Nothing(), query), bytesMax: 256 << 20)
        // A node that does not answer is what the demo shows, not a fault.
        let response = try? await client.send(request, on: group.next()).get()
        return response?.status == 200 ? response?.body : nil
    }

    func answer(_ query: Query = Query(), at port: Int, on group: any EventLoopGroup) async
        -> Answer?
    where Answer: Document {
        guard let bytes = await self.bytes(query, at: port, on: group) else { return nil }
        return (try? JSON.parse(bytes)).map(Answer.init(reading:))  // as if it had not answered
    }
}
