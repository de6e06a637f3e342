// SealRoutes.swift - shows, exports, imports and replaces the seal key.

import API
import Cluster
import Logging
import MailQueue
import Operations
import Primitives

extension RouteList<OperatorService> {
    mutating func addSeal() {
        self.add(API.sealStatus) { call, _ in
            _ = await call.node.node.catchUpBriefly()
            return try await call.node.sealStatus()
        }
        self.add(API.exportSealKeys) { call, _ in
            var answer = SealKeysDocument()
            answer.text = try await call.node.node.seal.export()
            await call.audit("seal key exported")
            return answer
        }
        self.add(API.importSealKeys) { call, input in
            let keys: [SealKey]
            do throws(SealKeyFault) {
                keys = try SealKey.keys(in: Array(input.body.text.utf8), of: "text")
            } catch {
                throw APIError.invalid(error.description)
            }
            if let lacking = try await call.node.node.seal.add(keys) {
                throw APIError.invalid(
                    "the file lacks seal key \(SealKey.name(lacking.sealKey)); look for one that "
                        + "was exported after \(lacking.since.rfc3339). Secrets that a restore has "
                        + "lost come back only by backup restore --seal-key")
            }
            return try await call.sealChanged("seal key imported")
        }
        self.add(API.rotateSealKey) { call, input in
            try await call.node.node.seal.rotate(isSupplied: input.body.isSupplied)
            return try await call.sealChanged("seal key replaced")
        }
        self.add(API.resetSealKey) { call, input in
            try await call.node.resetSealKey(input.body)
            return try await call.sealChanged("seal key given up, with all secrets")
        }
    }
}

extension Call<OperatorService> {
    fileprivate func sealChanged(_ summary: String) async throws -> SealDocument {
        let key = self.node.node.seal.keyName ?? ""
        await self.audit("\(summary)", ["seal_key": "\(key)"])
        return try await self.node.sealStatus(awaitsPeers: true)
    }
}
