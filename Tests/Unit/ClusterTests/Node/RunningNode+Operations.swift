// RunningNode+Operations.swift - the operator's services on a node of a test.

import Admission
import Settings

@testable import Cluster
@testable import Operations

extension RunningNode {
    /// With default settings, so without routes, sites or accounts.
    var operations: OperatorService {
        let admission = AdmissionService(
            Settings(), intake: self.intake, verifier: nil, resolver: nil, loops: self.access.loop,
            log: self.access.logger)
        return OperatorService(self.access, Settings(), admission: admission)
    }
}
