using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace KvStore.Tests.Harness;

/// <summary>
/// Adds latency, packet loss and bandwidth limits between the hosts of a <see cref="NamespaceNetwork"/>, like
/// <c>netem</c>, which many kernels lack. Each host routes its packets to a TUN device that this class reads.
/// </summary>
internal sealed partial class LinkEmulator : IDisposable
{
    private const string Device = "/dev/net/tun";
    private const int MaxPacketBytes = 1_500;
    private const int DestinationHostOffset = 19; // The last byte of the IPv4 destination address.
    private const int OpenReadWriteNonBlocking = 0x2 | 0x800;
    private const uint TunSetInterface = 0x400454CA;
    private const short TunWithoutPacketInfo = 0x1001;
    private const short PollIn = 1;

    // Like a router with a full buffer, the emulator drops packets that would queue for longer than this.
    private static readonly TimeSpan MaxQueueDelay = TimeSpan.FromMilliseconds(200);

    private readonly SafeFileHandle[] _devices;
    private readonly Func<int, int, LinkProperties> _getLink;
    private readonly PriorityQueue<(int To, byte[] Packet), TimeSpan> _inFlight = new();
    private readonly Dictionary<(int From, int To), TimeSpan> _busyUntil = [];
    private readonly Random _random = new(1);
    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private readonly Thread _thread;
    private volatile bool _isStopping;

    private LinkEmulator(SafeFileHandle[] handles, Func<int, int, LinkProperties> getLink)
    {
        _devices = handles;
        _getLink = getLink;
        _thread = new Thread(ForwardPackets) { IsBackground = true, Name = "link emulator" };
        _thread.Start();
    }

    /// <summary>Routes all traffic between the network's hosts through a new emulator.</summary>
    /// <param name="getLink">
    /// Returns the link between two hosts, by index. It is called for each packet, so its result may change.
    /// </param>
    public static async Task<LinkEmulator> StartAsync(NamespaceNetwork network, Func<int, int, LinkProperties> getLink)
    {
        var devices =
            Enumerable.Range(0, network.Count).Select(i => $"tun{Environment.ProcessId % 100_000}.{i}").ToList();
        SafeFileHandle[] handles = [.. devices.Select(Create)];

        // Start forwarding before changing the routes, so that no packet is lost in between.
        await Task.WhenAll(devices.Select((device, i) => network.AttachDeviceAsync(i, device)));
        var emulator = new LinkEmulator(handles, getLink);
        await Task.WhenAll(devices.Select((device, i) => network.RouteAsync(i, device)));
        return emulator;

        static SafeFileHandle Create(string device)
        {
            // A struct ifreq: the interface name in the first 16 bytes, followed by the flags.
            var request = new byte[40];
            Encoding.ASCII.GetBytes(device, request);
            BitConverter.TryWriteBytes(request.AsSpan(16), TunWithoutPacketInfo);
            var file = new SafeFileHandle(ThrowIfFailed(Open(Device, OpenReadWriteNonBlocking)), ownsHandle: true);
            ThrowIfFailed(Ioctl(file, TunSetInterface, request));
            return file;
        }
    }

    public void Dispose()
    {
        _isStopping = true;
        _thread.Join();
        Array.ForEach(_devices, handle => handle.Dispose());
    }

    private void ForwardPackets()
    {
        var buffer = new byte[MaxPacketBytes];
        var files = new PollFile[_devices.Length];
        while (!_isStopping)
        {
            for (var i = 0; i < files.Length; i++)
            {
                files[i] = new PollFile(_devices[i].DangerousGetHandle().ToInt32(), PollIn, 0);
            }

            var wait = _inFlight.TryPeek(out _, out var next) ? next - _clock.Elapsed : TimeSpan.FromMilliseconds(100);
            if (wait <= TimeSpan.Zero)
            {
                wait = TimeSpan.Zero;
            }

            _ = Poll(files, files.Length, new TimeSpec(wait.Seconds, (long)(wait.TotalNanoseconds % 1e9)), 0);
            for (var from = 0; from < files.Length; from++)
            {
                if (files[from].ReturnedEvents != 0)
                {
                    DrainDevice(from, buffer);
                }
            }

            while (_inFlight.TryPeek(out var arrived, out var at) && at <= _clock.Elapsed)
            {
                _inFlight.Dequeue();
                _ = Write(_devices[arrived.To], arrived.Packet, arrived.Packet.Length);
            }
        }
    }

    // Reads every packet that a host has sent, and schedules the IPv4 packets for delivery.
    private void DrainDevice(int from, byte[] buffer)
    {
        int length;
        while ((length = (int)Read(_devices[from], buffer, buffer.Length)) > 0)
        {
            var ipVersion = buffer[0] >> 4;
            if (ipVersion == 4 && length > DestinationHostOffset)
            {
                var to = buffer[DestinationHostOffset] - 1; // Host 0 has the address x.x.x.1.
                Send(from, to, buffer[..length]);
            }
        }
    }

    private void Send(int from, int to, byte[] packet)
    {
        if (to < 0 || to >= _devices.Length)
        {
            return;
        }

        var link = _getLink(from, to);
        var now = _clock.Elapsed;
        var queueDelay = _busyUntil.GetValueOrDefault((from, to)) - now;
        if (queueDelay >= MaxQueueDelay || _random.NextDouble() < link.Loss)
        {
            return;
        }

        var transmissionStart = queueDelay > TimeSpan.Zero ? now + queueDelay : now;
        var transmissionEnd = transmissionStart + TimeSpan.FromSeconds(packet.Length * 8 / link.BitsPerSecond);
        _busyUntil[(from, to)] = transmissionEnd;
        _inFlight.Enqueue((to, packet), transmissionEnd + TimeSpan.FromMilliseconds(link.RoundTripMs / 2));
    }

    private static int ThrowIfFailed(int result) =>
        result >= 0 ? result : throw new IOException($"{Device}: {Marshal.GetLastPInvokeErrorMessage()}");

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "ioctl", SetLastError = true)]
    private static partial int Ioctl(SafeFileHandle file, nuint request, byte[] argument);

    [LibraryImport("libc", EntryPoint = "read", SetLastError = true)]
    private static partial nint Read(SafeFileHandle file, byte[] buffer, nint count);

    [LibraryImport("libc", EntryPoint = "write", SetLastError = true)]
    private static partial nint Write(SafeFileHandle file, byte[] buffer, nint count);

    [LibraryImport("libc", EntryPoint = "ppoll", SetLastError = true)]
    private static partial int Poll([In, Out] PollFile[] files, nint count, in TimeSpec wait, nint signals);

    private readonly record struct PollFile(int File, short Events, short ReturnedEvents);

    private readonly record struct TimeSpec(long Seconds, long Nanoseconds);
}
