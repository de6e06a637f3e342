// RunningNode+Services.swift - the operator's services on a node of a test.

import Admission
import ControlPlane
import Settings

@testable import Cluster
@testable import Operations

extension RunningNode {
    /// With default settings, so without routes, providers or accounts.
    var services: Services {
        let admission = AdmissionService(
            Settings(), intake: self.intake, verifier: nil, resolver: nil, loops: self.access.loop,
            log: self.access.logger)
        return Services(self.access, Settings(), admission: admission)
    }
}
