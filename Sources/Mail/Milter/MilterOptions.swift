// MilterOptions.swift - the stages of the protocol, and what a filter has negotiated for them.
//
// Standard  libmilter/mfdef.h (SMFIC_*, SMFIP_*) and mfapi.h (SMFIF_*, SMFIM_*).

import struct NIOCore.ByteBuffer

/// Raw values are the commands' bytes.
package enum MilterStage: UInt8, Sendable {
    case connect = 0x43  // C
    case hello = 0x48  // H
    case sender = 0x4D  // M
    case recipient = 0x52  // R
    case data = 0x54  // T
    case unknown = 0x55  // U
    case field = 0x4C  // L
    case endOfHeader = 0x4E  // N
    case body = 0x42  // B
    case endOfMessage = 0x45  // E

    /// Whether an answer here is about the whole connection.
    package var isOfConnection: Bool { self == .connect || self == .hello }

    /// The flags by which a filter leaves this stage out, or does not answer it.
    fileprivate var flags: (omitted: UInt32, unanswered: UInt32) {
        switch self {
        case .connect: (1 << 0, 1 << 12)
        case .hello: (1 << 1, 1 << 13)
        case .sender: (1 << 2, 1 << 14)
        case .recipient: (1 << 3, 1 << 15)
        case .data: (1 << 9, 1 << 16)
        case .unknown: (1 << 8, 1 << 17)
        case .field: (1 << 5, 1 << 7)
        case .endOfHeader: (1 << 6, 1 << 18)
        case .body: (1 << 4, 1 << 19)
        case .endOfMessage: (0, 0)
        }
    }
}

package struct MilterOptions: Equatable, Sendable {
    /// What we offer: the newest version, every change, and every flag up to leading spaces.
    static let offer: (version: UInt32, actions: UInt32, flags: UInt32) = (6, 0x1FF, 0x1F_FFFF)
    /// By the numbers under which a filter lists its macros.
    private static let macroStages: [MilterStage] = [
        .connect, .hello, .sender, .recipient, .data, .endOfMessage, .endOfHeader,
    ]

    package private(set) var version: UInt32 = 2
    private var flags: UInt32 = 0
    /// Only looked up.
    private var macros: [MilterStage: [MilterMacro]] = [:]

    init() {}

    /// - Parameter packet: the filter's answer to our offer, without its command byte.
    init(_ packet: inout ByteBuffer) throws(MilterFault) {
        guard
            let (version, _, flags) = packet.readMultipleIntegers(as: (UInt32, UInt32, UInt32).self)
        else { throw .malformed(UInt8(ascii: "O")) }
        guard (2...Self.offer.version).contains(version) else { throw .version(version) }
        self.version = version
        self.flags = flags
        if version < 3 { self.flags |= MilterStage.unknown.flags.omitted }
        if version < 4 { self.flags |= MilterStage.data.flags.omitted }
        while packet.readableBytes > 0 {
            guard let number = packet.readInteger(as: UInt32.self),
                let names = packet.readNullTerminatedString()
            else { throw .malformed(UInt8(ascii: "O")) }
            guard number < Self.macroStages.count else { continue }
            self.macros[Self.macroStages[Int(number)]] =
                names.split { $0.isWhitespace || $0 == "," }.compactMap(MilterMacro.init(name:))
        }
    }

    package func wants(_ stage: MilterStage) -> Bool { self.flags & stage.flags.omitted == 0 }

    func answers(_ stage: MilterStage) -> Bool { self.flags & stage.flags.unanswered == 0 }

    package var wantsRefusedRecipients: Bool { self.flags & 1 << 11 != 0 }

    /// Values of fields include the space after the colon, in both directions.
    package var hasLeadingSpaces: Bool { self.flags & 1 << 20 != 0 }

    func macros(at stage: MilterStage) -> [MilterMacro] {
        self.macros[stage] ?? MilterMacro.usual(at: stage)
    }
}
