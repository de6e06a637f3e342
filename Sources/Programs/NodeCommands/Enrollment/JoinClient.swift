// JoinClient.swift - one request to a node that knows a token, or the shared secret.
//
// Never     sends the request before the node has proved that it owns the token's certificate, or
//           one for which it has given the token's proof. TLSHandler holds writes until the
//           handshake has succeeded.

import API
import CommandIO
import NIOCore
import NIOPosix
import Networking
import OpenSSL
import PeerProtocol
import Primitives
import Settings

struct JoinClient {
    let address: Endpoint
    let secret: String
    /// Nil for the shared secret.
    var token: JoinToken?

    /// Throws unless the request is granted.
    func ask(_ request: JoinRequest) throws(CommandFailure) -> JoinAnswer {
        var answer: JoinAnswer?
        if let token { answer = try self.send(request, pin: token.fingerprint) }
        // Another node, or a renewed certificate. A second renewal may come between these steps.
        for _ in 0..<2 where answer == nil {
            answer = try self.send(request, pin: self.provenFingerprint())
        }
        guard let answer else { throw self.stranger }
        guard let cause = answer.error else { return answer }
        switch JoinRefusal.Cause(rawValue: cause) {
        case .token: throw CommandFailure(.notPermitted, answer.reason)
        case .unavailable: throw CommandFailure(.tryAgain, answer.reason)
        case .name, .request, nil: throw CommandFailure(.badData, answer.reason)
        }
    }

    /// Whether the token is of the cluster that has this certificate authority, given as PEM.
    func isOfCluster(trusting authority: String) throws(CommandFailure) -> Bool {
        var question = JoinRequest()
        question.tokenID = JoinToken.id(of: SHA256.shortHex(self.secret))
        let theirs = try self.send(question, pin: self.provenFingerprint())?.authority ?? ""
        return !theirs.isEmpty && (theirs.contains(authority) || authority.contains(theirs))
    }

    /// Asks whoever answers. Only a node that knows the token can vouch for a certificate.
    private func provenFingerprint() throws(CommandFailure) -> [UInt8] {
        var question = JoinRequest()
        let hash = SHA256.shortHex(self.secret)
        question.tokenID = JoinToken.id(of: hash)
        guard let answer = try self.send(question, pin: nil) else { throw self.stranger }
        if answer.error == JoinRefusal.Cause.unavailable.rawValue {
            throw CommandFailure(.tryAgain, answer.reason)
        }
        guard let fingerprint = Base64.decode(answer.fingerprint.utf8), fingerprint.count == 32,
            answer.proof == JoinToken.proof(of: fingerprint, secretHash: hash)
        else { throw self.stranger }
        return fingerprint
    }

    /// Nil if the node's certificate has another SHA-256 than `pin`.
    private func send(_ request: JoinRequest, pin: [UInt8]?) throws(CommandFailure) -> JoinAnswer? {
        let channel = try self.connect()
        defer { channel.close(promise: nil) }
        do {
            return JoinAnswer(reading: try JSON.parse(self.exchange(request, pin, channel).wait()))
        } catch {
            guard (error as? TLSFailure)?.label == "certificate_untrusted" else {
                throw self.silence
            }
            return nil
        }
    }

    private func connect() throws(CommandFailure) -> any Channel {
        do {
            return try ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .connectTimeout(TimeAmount(JoinProtocol.timeout))
                .channelOption(ChannelOptions.autoRead, value: false)
                .connect(host: self.address.host, port: self.address.port).wait()
        } catch {
            guard let token else { throw CommandFailure(.noNodeReachable, "no node answers") }
            throw CommandFailure(
                .noNodeReachable,
                "no node answers at \(self.address); check that the node at \(token.address) "
                    + "was started after posthouse init, and that no firewall blocks that port")
        }
    }

    private func exchange(
        _ request: JoinRequest, _ pin: [UInt8]?, _ channel: any Channel
    ) -> EventLoopFuture<[UInt8]> {
        let line = channel.eventLoop.makePromise(of: [UInt8].self)
        let timer = channel.eventLoop.scheduleTask(in: TimeAmount(JoinProtocol.timeout)) {
            line.fail(ChannelError.connectTimeout(TimeAmount(JoinProtocol.timeout)))
        }
        channel.eventLoop.submit {
            // DANE-EE, whole certificate, SHA-256: a pin, whatever the names and clocks say.
            let record = pin.flatMap { TLSARecord([3, 0, 1] + $0) }
            invariant((record == nil) == (pin == nil), "a fingerprint has 32 bytes")
            let tls = try TLSClientContext(trust: pin == nil ? .nobody : .dane, minimum: .tls13)
                .makeConnection(serverName: "posthouse", records: record.map { [$0] } ?? [])
            channel.write(ByteBuffer(integer: JoinProtocol.firstByte), promise: nil)
            try channel.pipeline.syncOperations.addHandlers([
                TLSHandler(tls, handshakeTimeout: JoinProtocol.timeout),
                LineReader(bytesMax: JoinProtocol.answerBytesMax, line: line),
            ])
            channel.writeAndFlush(ByteBuffer(bytes: request.json.bytes + [10]), promise: nil)
        }.cascadeFailure(to: line)
        return line.futureResult.always { _ in timer.cancel() }
    }

    private var stranger: CommandFailure {
        guard let token else {
            return CommandFailure(
                .notPermitted,
                "it has another secret or another cluster.name; give all nodes the same name and "
                    + "the same cluster.join_secret_file")
        }
        return CommandFailure(
            .notPermitted,
            "the token is not known at \(self.address), and was not sent: it is for another "
                + "cluster or node, or was revoked. It was made at \(token.address): join "
                + "there, or make a new one with posthouse token create")
    }

    private var silence: CommandFailure {
        guard let token else {
            return CommandFailure(.noNodeReachable, "it is starting, or is not a node's peer port")
        }
        return CommandFailure(
            .noNodeReachable,
            "\(self.address) gave no answer to the join: it is not a node's peer port, or neither "
                + "that cluster nor that node has the authority's key (cluster.ca_key). Repeat "
                + "this command with \(token.address), where the token was made")
    }
}
