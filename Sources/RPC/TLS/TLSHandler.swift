import COpenSSL
import CShims
import ClusterModel
import Synchronization
package import NIO

/// Tells the handlers behind a `TLSHandler` that the handshake is done.
package struct TLSHandshakeCompletion: Sendable {
    /// The identity in the peer's certificate.
    ///
    /// Its CA has been verified, but the receiver must still check its cluster.
    package let peer: Result<PeerIdentity, TLSError>
    /// SHA-256 of the peer's certificate.
    package let fingerprint: String
    /// A summary of the peer's certificate; nil if it names no identity.
    package let certificate: CertificateSummary?
}

/// TLS 1.3 on libssl for one NIO channel.
///
/// Writes are buffered until the flush and encrypted together, so that many small messages share one record. This
/// doubles throughput with 64 requests in flight. To avoid copies, libssl accesses the channel's buffers directly
/// through a custom BIO, the window (see `c.h`).
///
/// The handler answers the peer's `close_notify` alert by sending its own. If the connection ends without that alert,
/// it reports `TLSError.truncated`. After refusing a peer's certificate, it sends an alert and keeps reading until the
/// peer closes or `lingerTime` passes. Closing at once would cause a TCP reset that could overtake the alert.
@safe
package final class TLSHandler: ChannelDuplexHandler {
    package typealias InboundIn = ByteBuffer
    package typealias InboundOut = ByteBuffer
    package typealias OutboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    private enum State {
        /// Not in an active channel yet.
        case idle
        case handshaking(timeout: Scheduled<Void>)
        case open
        /// The peer was refused or output was shut down, and input is discarded until the peer closes.
        case lingering
        /// We have sent `close_notify`, or the channel is gone.
        case closed
    }

    /// How long a refused peer has to read the alert.
    private static let lingerTime = TimeAmount.seconds(1)
    /// Header, content type and tag of a TLS 1.3 record (RFC 8446, section 5.2).
    private static let recordOverhead = 5 + 1 + 16
    private static let recordPlaintextLimit = 16_384
    /// After this many flushes, libssl keeps its two 17 KiB buffers instead of allocating one per record.
    package static let flushesUntilBusy = 1000
    /// The most bytes that a client may send while its key is looked up.
    private static let heldInputLimit = 256 << 10

    /// Keeps the data of libssl's callbacks alive; nil for a server that requests no client certificate.
    private let context: TLSContext?
    private let handshakeTimeout: TimeAmount
    private let ssl: OpaquePointer
    private let window: UnsafeMutablePointer<godwit_window>
    private var state = State.idle
    private var pending: ByteBuffer?
    /// The plaintext that waits for the lookup of the client's key; nil at other times.
    private var heldInput: ByteBuffer?
    private var promises: [EventLoopPromise<Void>] = []
    private var plaintextBufferCache = ReusedBuffer()
    private var ciphertextBufferCache = ReusedBuffer()
    private var flushCount = 0

    /// Creates a handler for a new connection.
    ///
    /// A server can present `serverCertificate` instead of its context's certificate.
    package convenience init(
        context: TLSContext,
        handshakeTimeout: TimeAmount,
        showing serverCertificate: ServerCertificate? = nil
    ) throws {
        unsafe try self.init(context.makeConnection(), context, handshakeTimeout, serverCertificate)
    }

    /// Makes a handler for a server whose clients show no certificate.
    package convenience init(serving certificate: ServerCertificate, handshakeTimeout: TimeAmount) throws {
        unsafe try self.init(ServerCertificate.makeConnectionForAnyClient(), nil, handshakeTimeout, certificate)
    }

    private init(
        _ ssl: OpaquePointer,
        _ context: TLSContext?,
        _ handshakeTimeout: TimeAmount,
        _ serverCertificate: ServerCertificate?
    ) throws {
        let window = UnsafeMutablePointer<godwit_window>.allocate(capacity: 1)
        unsafe window.initialize(to: godwit_window())
        guard unsafe serverCertificate?.install(in: ssl) != false, let bio = unsafe godwit_window_bio(window) else {
            unsafe window.deallocate()
            unsafe SSL_free(ssl)
            throw TLSError.library("making a TLS connection")
        }
        // Use one BIO for reading and writing; libssl takes ownership of it.
        unsafe SSL_set_bio(ssl, bio, bio)
        if context?.role == .client { unsafe SSL_set_connect_state(ssl) } else { unsafe SSL_set_accept_state(ssl) }
        self.context = context
        self.handshakeTimeout = handshakeTimeout
        unsafe (self.ssl, self.window) = (ssl, window)
    }

    deinit {
        unsafe SSL_free(ssl)
        unsafe godwit_window_discard(window)
        unsafe window.deallocate()
    }

    // MARK: Life of the channel

    package func handlerAdded(context: ChannelHandlerContext) {
        if context.channel.isActive { start(context) }
    }

    package func channelActive(context: ChannelHandlerContext) {
        start(context)
        context.fireChannelActive()
    }

    package func channelInactive(context: ChannelHandlerContext) {
        switch state {
        case .handshaking(let timeout):
            timeout.cancel()
            fail(
                context,
                TLSError(
                    .truncated,
                    "the \(peerName) closed the connection during the TLS handshake: it may have too many connections,"
                        + " or not be a Godwit agent; try again, then look at its log"
                )
            )
        case .open:
            context.fireErrorCaught(TLSError(.truncated, "the \(peerName) dropped the connection"))
        case .idle, .lingering, .closed: break
        }
        state = .closed
        failPending(ChannelError.ioOnClosedChannel)
        context.fireChannelInactive()
    }

    package func handlerRemoved(context: ChannelHandlerContext) { failPending(ChannelError.ioOnClosedChannel) }

    private func start(_ context: ChannelHandlerContext) {
        guard case .idle = state else { return }
        let timeout = context.eventLoop.assumeIsolated().scheduleTask(in: handshakeTimeout) {
            guard case .handshaking = self.state else { return }
            self.fail(
                context,
                TLSError(
                    .handshakeTimedOut,
                    "the \(self.peerName) did not finish the TLS handshake in time: it is overloaded, or not a Godwit agent"
                )
            )
            context.close(promise: nil)
        }
        state = .handshaking(timeout: timeout)
        continueHandshake(context)
        context.flush()
    }

    // MARK: Reading

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var input = unwrapInboundIn(data)
        switch state {
        case .handshaking, .open:
            guard let plaintext = decrypt(context, &input), plaintext.readableBytes > 0 else { return }
            guard let heldBytes = heldInput?.readableBytes else {
                return context.fireChannelRead(wrapInboundOut(plaintext))
            }
            guard heldBytes < Self.heldInputLimit else { return close(context: context, mode: .all, promise: nil) }
            heldInput?.writeImmutableBuffer(plaintext)
        case .idle, .lingering, .closed: break
        }
    }

    /// Feeds ciphertext to libssl, and returns any resulting plaintext.
    private func decrypt(_ context: ChannelHandlerContext, _ input: inout ByteBuffer) -> ByteBuffer? {
        var plaintext: ByteBuffer?
        unsafe input.readWithUnsafeReadableBytes { bytes in
            unsafe window.pointee.in = bytes.baseAddress?.assumingMemoryBound(to: UInt8.self)
            unsafe window.pointee.in_count = bytes.count
            unsafe window.pointee.in_used = 0
            if case .handshaking = state { continueHandshake(context) }
            if case .open = state { plaintext = readRecords(context) }
            unsafe window.pointee.in = nil
            unsafe window.pointee.in_count = 0
            unsafe window.pointee.in_used = 0
            return bytes.count
        }
        return plaintext
    }

    private func readRecords(_ context: ChannelHandlerContext) -> ByteBuffer? {
        var ciphertextLeft: Int { unsafe window.pointee.in_count - window.pointee.in_used }
        guard ciphertextLeft > 0 else { return nil }
        // Plaintext is never longer than its ciphertext. The buffer grows only for a record that began in an earlier
        // read.
        var plaintext = plaintextBufferCache.take(capacity: ciphertextLeft)
        var result: Int32 = 1
        repeat {
            let writableBytes = max(1, Int(unsafe SSL_pending(ssl)), min(ciphertextLeft, Self.recordPlaintextLimit))
            LibSSL.clearErrors()
            unsafe plaintext.writeWithUnsafeMutableBytes(minimumWritableBytes: writableBytes) { bytes in
                var count = 0
                unsafe result = SSL_read_ex(ssl, bytes.baseAddress, bytes.count, &count)
                return result == 1 ? count : 0
            }
        } while unsafe result == 1 && (ciphertextLeft > 0 || SSL_pending(ssl) > 0)
        sendSpill(context)
        if result != 1 { finishReading(context, result) }
        plaintextBufferCache.keep(plaintext)
        return plaintext
    }

    private func finishReading(_ context: ChannelHandlerContext, _ result: Int32) {
        switch unsafe SSL_get_error(ssl, result) {
        case SSL_ERROR_WANT_READ, SSL_ERROR_WANT_WRITE: break
        case SSL_ERROR_ZERO_RETURN:
            // The peer sent `close_notify`. Reply and close only after the data already read has been delivered.
            context.eventLoop.assumeIsolated().execute { [weak self] in
                guard let self, case .open = self.state else { return }
                self.close(context: context, mode: .all, promise: nil)
            }
        default:
            fail(context, libraryError(ERR_get_error()))
            linger(context)
        }
    }

    // MARK: Handshake

    private func continueHandshake(_ context: ChannelHandlerContext) {
        guard case .handshaking(let timeout) = state else { return }
        ERR_clear_error()
        let result = unsafe SSL_do_handshake(ssl)
        sendSpill(context)
        if result == 1 {
            timeout.cancel()
            state = .open
            // The handshake is over, so its large buffer is freed.
            unsafe godwit_window_discard(window)
            reportCompletion(context)
            if pending != nil { flush(context: context) }
            return
        }
        switch unsafe SSL_get_error(ssl, result) {
        case SSL_ERROR_WANT_READ, SSL_ERROR_WANT_WRITE: break
        default:
            timeout.cancel()
            fail(context, handshakeError())
            linger(context)
        }
    }

    /// Reports the finished handshake, after looking up the client's key if that is unknown.
    private func reportCompletion(_ context: ChannelHandlerContext) {
        guard let revocations = self.context?.revocations, let certificate = peerCertificate,
            revocations.mayLookUp(certificate)
        else { return context.fireUserInboundEventTriggered(completion()) }
        heldInput = ByteBuffer()
        let hash = certificate.keyHash
        let lookup = context.eventLoop.makeFutureWithTask { await revocations.lookUp(keyHash: hash) }
        lookup.assumeIsolated().whenSuccess { isAnswered in
            guard case .open = self.state, let input = self.heldInput.take() else { return }
            let refusal = TLSHandshakeCompletion(peer: .failure(.keyNotChecked), fingerprint: "", certificate: nil)
            context.fireUserInboundEventTriggered(isAnswered ? self.completion() : refusal)
            if input.readableBytes > 0 { context.fireChannelRead(self.wrapInboundOut(input)) }
            context.fireChannelReadComplete()
        }
    }

    private func handshakeError() -> TLSError {
        let code = ERR_get_error()
        let verification = unsafe SSL_get_verify_result(ssl)
        if godwit_error_reason(code) == SSL_R_CERTIFICATE_VERIFY_FAILED, verification != Int(X509_V_OK) {
            let refused = refusedCertificate
            let subject = refused?.subject ?? "not shown"
            if context?.role != .client, let refused, refused.isSelfIssued, !refused.isAuthority,
                let identity = try? refused.identity, identity.node == nil
            {
                let kind = identity.right == nil ? "invitation" : "login or token"
                return TLSError(
                    .authorityUnknown,
                    "the \(kind) of the client (\(subject)) is unknown or has ended; a new one takes a moment to "
                        + "reach every agent"
                )
            }
            return TLSError.verification(verification, of: peerName, subject: subject)
        }
        return libraryError(code)
    }

    /// Converts a libssl error, which may be a late refusal of our certificate.
    ///
    /// In TLS 1.3, a client learns of that refusal only after its own handshake has finished.
    private func libraryError(_ code: UInt) -> TLSError {
        let error = TLSError.handshake(code, peer: peerName)
        guard [.authorityUnknown, .certificateExpired].contains(error.code),
            context?.settings.withLock({ $0.bundle.certificate.isSelfIssued }) == true
        else { return error }
        return .unknownKey(error.code)
    }

    private var refusedCertificate: Certificate? {
        guard let pointer = unsafe window.pointee.refused else { return nil }
        unsafe window.pointee.refused = nil
        return unsafe Certificate(owning: pointer)
    }

    private var peerCertificate: Certificate? {
        guard let pointer = unsafe SSL_get1_peer_certificate(ssl) else { return nil }
        return unsafe Certificate(owning: pointer)
    }

    private func completion() -> TLSHandshakeCompletion {
        guard let certificate = peerCertificate, let revocations = context?.revocations else {
            let error = TLSError(.certificateRefused, "the \(peerName) showed no certificate")
            return TLSHandshakeCompletion(peer: .failure(error), fingerprint: "", certificate: nil)
        }
        var (issuer, anchor): (OpaquePointer?, OpaquePointer?)
        unsafe godwit_verified_chain(ssl, &issuer, &anchor)
        let issuers = (unsafe Certificate(borrowing: issuer), unsafe Certificate(borrowing: anchor))
        let summary = Result {
            try revocations.summary(of: certificate, issuer: issuers.0, anchor: issuers.1)
        }.mapError { error in
            error as? TLSError ?? TLSError(.identityInvalid, "\(error)")
        }
        return TLSHandshakeCompletion(
            peer: summary.map(\.identity),
            fingerprint: certificate.fingerprint,
            certificate: try? summary.get()
        )
    }

    private var peerName: String { context?.role == .client ? "agent" : "client" }

    // MARK: Writing

    package func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        var buffer = unwrapOutboundIn(data)
        switch state {
        case .lingering, .closed:
            promise?.fail(ChannelError.ioOnClosedChannel)
        case .idle, .handshaking, .open:
            if pending == nil { pending = buffer } else { pending?.writeBuffer(&buffer) }
            if let promise { promises.append(promise) }
        }
    }

    package func flush(context: ChannelHandlerContext) {
        encrypt(context)
        context.flush()
    }

    /// Encrypts the writes since the last flush, and passes them on as one buffer.
    private func encrypt(_ context: ChannelHandlerContext) {
        guard case .open = state, let plaintext = pending else { return }
        pending = nil
        let count = plaintext.readableBytes
        guard count > 0 else {
            finishPromises(nil, context)
            return
        }
        let records = (count + Self.recordPlaintextLimit - 1) / Self.recordPlaintextLimit
        let capacity = count + records * Self.recordOverhead
        var ciphertext = ciphertextBufferCache.take(capacity: capacity)
        var result: Int32 = 0
        flushCount += 1
        if flushCount == Self.flushesUntilBusy { unsafe godwit_keep_buffers(ssl) }
        LibSSL.clearErrors()
        unsafe ciphertext.writeWithUnsafeMutableBytes(minimumWritableBytes: capacity) { writableBytes in
            unsafe window.pointee.out = writableBytes.baseAddress?.assumingMemoryBound(to: UInt8.self)
            unsafe window.pointee.out_capacity = writableBytes.count
            unsafe window.pointee.out_count = 0
            unsafe plaintext.withUnsafeReadableBytes { bytes in
                var written = 0
                // Without SSL_MODE_ENABLE_PARTIAL_WRITE and with a BIO that takes everything, this is all or nothing.
                unsafe result = SSL_write_ex(ssl, bytes.baseAddress, bytes.count, &written)
            }
            let count = unsafe window.pointee.out_count
            unsafe window.pointee.out = nil
            unsafe window.pointee.out_capacity = 0
            unsafe window.pointee.out_count = 0
            return count
        }
        takeSpill(into: &ciphertext)
        guard result == 1 else {
            let error = TLSError.handshake(ERR_get_error(), peer: peerName)
            failPending(error)
            fail(context, error)
            context.close(promise: nil)
            return
        }
        ciphertextBufferCache.keep(ciphertext)
        finishPromises(ciphertext, context)
    }

    private func finishPromises(_ ciphertext: ByteBuffer?, _ context: ChannelHandlerContext) {
        guard !promises.isEmpty else {
            if let ciphertext { context.write(wrapOutboundOut(ciphertext), promise: nil) }
            return
        }
        let waiting = promises
        promises.removeAll()
        guard let ciphertext else {
            for promise in waiting { promise.succeed() }
            return
        }
        let first = waiting[0]
        for promise in waiting.dropFirst() { first.futureResult.cascade(to: promise) }
        context.write(wrapOutboundOut(ciphertext), promise: first)
    }

    private func failPending(_ error: any Error) {
        pending = nil
        let waiting = promises
        promises.removeAll()
        for promise in waiting { promise.fail(error) }
    }

    /// Sends what libssl wrote outside of `encrypt`: handshake messages, key updates, alerts.
    private func sendSpill(_ context: ChannelHandlerContext) {
        guard unsafe window.pointee.spill_count > 0 else { return }
        var buffer = context.channel.allocator.buffer(capacity: unsafe window.pointee.spill_count)
        takeSpill(into: &buffer)
        context.writeAndFlush(wrapOutboundOut(buffer), promise: nil)
    }

    private func takeSpill(into buffer: inout ByteBuffer) {
        let count = unsafe window.pointee.spill_count
        guard count > 0, let start = unsafe window.pointee.spill else { return }
        unsafe buffer.writeBytes(UnsafeRawBufferPointer(start: start, count: count))
        unsafe window.pointee.spill_count = 0
    }

    // MARK: Closing

    package func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard mode != .input else {
            context.close(mode: mode, promise: promise)
            return
        }
        if case .open = state {
            encrypt(context)
            sendCloseNotify(context)
        }
        if case .handshaking(let timeout) = state { timeout.cancel() }
        if mode == .output, case .open = state {
            state = .lingering
        } else if mode == .all {
            state = .closed
        }
        failPending(ChannelError.ioOnClosedChannel)
        context.close(mode: mode, promise: promise)
    }

    private func sendCloseNotify(_ context: ChannelHandlerContext) {
        ERR_clear_error()
        _ = unsafe SSL_shutdown(ssl)
        ERR_clear_error()
        sendSpill(context)
    }

    private func fail(_ context: ChannelHandlerContext, _ error: TLSError) {
        if case .handshaking(let timeout) = state { timeout.cancel() }
        state = .closed
        failPending(error)
        context.fireErrorCaught(error)
    }

    /// Lets the peer read the alert before the connection is closed.
    private func linger(_ context: ChannelHandlerContext) {
        sendSpill(context)
        guard context.channel.isActive else { return }
        state = .lingering
        context.close(mode: .output, promise: nil)
        context.eventLoop.assumeIsolated().scheduleTask(in: Self.lingerTime) {
            context.close(promise: nil)
        }
    }
}
