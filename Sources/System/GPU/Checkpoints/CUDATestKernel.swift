internal import CCUDA

/// A test kernel that adds each element's index to an array in device memory, so the array shows how often it ran.
@safe struct CUDATestKernel {
    private static let blocks: UInt32 = 16384
    private static let threads: UInt32 = 256
    private static let count = Int(blocks * threads)

    /// PTX, which the driver compiles for any GPU since Maxwell.
    private static let source = """
        .version 6.0
        .target sm_50
        .address_size 64
        .visible .entry add_index(.param .u64 array)
        {
            .reg .u32 %block, %width, %thread, %index, %value;
            .reg .u64 %base, %address;
            ld.param.u64 %base, [array];
            cvta.to.global.u64 %base, %base;
            mov.u32 %block, %ctaid.x;
            mov.u32 %width, %ntid.x;
            mov.u32 %thread, %tid.x;
            mad.lo.u32 %index, %block, %width, %thread;
            mad.wide.u32 %address, %index, 4, %base;
            ld.global.u32 %value, [%address];
            add.u32 %value, %value, %index;
            st.global.u32 [%address], %value;
            ret;
        }

        """

    private let library: CUDALibrary
    private let function: godwit_cuda_handle?
    private let array: UInt64
    private var runs: UInt32 = 0

    init(_ library: CUDALibrary, device uuid: String) throws {
        let device = try Self.device(uuid, library)
        var context: godwit_cuda_handle? = nil
        var module: godwit_cuda_handle? = nil
        var function: godwit_cuda_handle? = nil
        unsafe try library.call("cuDevicePrimaryCtxRetain") { (retain: godwit_cuDevicePrimaryCtxRetain) in
            unsafe retain(&context, device)
        }
        unsafe try library.call("cuCtxSetCurrent") { (use: godwit_cuCtxSetCurrent) in unsafe use(context) }
        unsafe try library.call("cuModuleLoadData") { (load: godwit_cuModuleLoadData) in
            unsafe Self.source.withCString { unsafe load(&module, $0) }
        }
        unsafe try library.call("cuModuleGetFunction") { (find: godwit_cuModuleGetFunction) in
            unsafe find(&function, module, "add_index")
        }
        let array = try Self.allocate(Self.count * 4, library)
        try library.call("cuMemsetD32_v2") { (fill: godwit_cuMemsetD32_v2) in fill(array, 0, Self.count) }
        self.library = library
        self.array = array
        unsafe self.function = function
    }

    /// Launches the kernel repeatedly for `duration`, and at least once; throws unless the array holds the sum of all
    /// runs so far.
    mutating func run(for duration: Duration) throws {
        let end = ContinuousClock.now + duration
        repeat {
            try launch()
            runs &+= 1
        } while ContinuousClock.now < end
        var values = [UInt32](repeating: 0, count: Self.count)
        // This waits for the kernels, and reports their errors.
        unsafe try library.call("cuMemcpyDtoH_v2") { (copy: godwit_cuMemcpyDtoH_v2) in
            unsafe copy(&values, array, Self.count * 4)
        }
        for index in stride(from: 1, to: Self.count, by: 251) where values[index] != runs &* UInt32(index) {
            throw CUDAError("device memory is wrong: element \(index) is \(values[index]) after \(runs) runs")
        }
    }

    private func launch() throws {
        var array = array
        unsafe try withUnsafeMutableBytes(of: &array) { bytes in
            var parameter: UnsafeMutableRawPointer? = bytes.baseAddress
            unsafe try library.call("cuLaunchKernel") { (launch: godwit_cuLaunchKernel) in
                unsafe launch(function, Self.blocks, 1, 1, Self.threads, 1, 1, 0, nil, &parameter, nil)
            }
        }
    }

    @discardableResult
    static func allocate(_ bytes: Int, _ library: CUDALibrary) throws -> UInt64 {
        var address: UInt64 = 0
        unsafe try library.call("cuMemAlloc_v2") { (allocate: godwit_cuMemAlloc_v2) in unsafe allocate(&address, bytes)
        }
        return address
    }

    /// Finds a device by UUID, because CUDA and NVML number devices differently.
    private static func device(_ uuid: String, _ library: CUDALibrary) throws -> Int32 {
        let wanted = unsafe unsafeBitCast(try CUDALibrary.uuid(uuid), to: UInt128.self)
        for ordinal: Int32 in 0..<256 {
            var device = Int32(0)
            var found = godwit_cuda_uuid()
            do {
                unsafe try library.call("cuDeviceGet") { (open: godwit_cuDeviceGet) in unsafe open(&device, ordinal) }
            } catch { break }
            unsafe try library.call("cuDeviceGetUuid_v2") { (query: godwit_cuDeviceGetUuid_v2) in
                unsafe query(&found, device)
            }
            if unsafe unsafeBitCast(found, to: UInt128.self) == wanted { return device }
        }
        throw CUDAError("CUDA does not list \(uuid)")
    }
}
