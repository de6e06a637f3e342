// ClusterVerbTraits.swift - what the request and the command of each `cluster` verb accept.

package import Primitives

extension ClusterVerb {
    package struct Traits: Sendable {
        package enum Node: Sendable {
            /// The request names one.
            case named
            /// As `named`, or the cluster chooses one.
            case chosen
            /// None: it is about all nodes.
            case all
        }
        /// The members of `ChangeRequest` that override a refusal.
        package enum Force: Sendable {
            case force, forceDead
        }
        package var node: Node
        package var forces: [Force] = []
        /// The command's default timeout.
        package var defaultTimeout: Duration
    }

    package var traits: Traits {
        switch self {
        case .drain: Traits(node: .named, forces: [.force], defaultTimeout: .seconds(600))
        case .undrain: Traits(node: .named, defaultTimeout: .seconds(10))
        case .remove:
            Traits(node: .named, forces: [.force, .forceDead], defaultTimeout: .seconds(600))
        case .transferLeader: Traits(node: .chosen, defaultTimeout: .seconds(10))
        case .promote, .demote: Traits(node: .named, defaultTimeout: .seconds(60))
        case .finalize: Traits(node: .all, defaultTimeout: .seconds(10))
        }
    }
}
