using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace KvStore.SystemTests.Namespaces;

/// <summary>What lies between two machines.</summary>
/// <param name="RoundTripMs">How long it takes there and back.</param>
/// <param name="Loss">The share of packets that vanish.</param>
/// <param name="BitsPerSecond">How much passes, each way.</param>
internal readonly record struct LinkProperties(double RoundTripMs, double Loss = 0, double BitsPerSecond = 1e9)
{
    /// <summary>Between two machines on one road. Two at one place are a millisecond apart.</summary>
    /// <param name="places">So many milliseconds there and back each is from the beginning of the road.</param>
    public static LinkProperties Between(int[] places, int from, int to) =>
        new(Math.Max(1, Math.Abs(places[from] - places[to])));
}

/// <summary>
/// Carries the packets between the machines of a <see cref="PrivateNetwork"/> as far as they are from one another. The
/// kernel's <c>netem</c> would do the same, but many do not have it. Each machine has a device whose other end is here.
/// </summary>
internal sealed partial class LinkEmulator : IDisposable
{
    private const int PacketBytesMax = 1_500;
    private const int DestinationAt = 19; // The last byte of an address in IPv4.
    private const int ReadWriteWithoutWaiting = 0x2 | 0x800;
    private const uint CreateDevice = 0x400454CA;
    private const short PlainPackets = 0x1001;
    private const short Readable = 1;

    // A router holds up no packet for longer: it drops those that come then.
    private static readonly TimeSpan QueueMax = TimeSpan.FromMilliseconds(200);

    private readonly SafeFileHandle[] _machines;
    private readonly Func<int, int, LinkProperties> _distance;
    private readonly PriorityQueue<(int To, byte[] Packet), TimeSpan> _underWay = new();
    private readonly Dictionary<(int From, int To), TimeSpan> _busyUntil = [];
    private readonly Random _random = new(1);
    private readonly Stopwatch _time = Stopwatch.StartNew();
    private readonly Thread _thread;
    private volatile bool _hasEnded;

    private LinkEmulator(SafeFileHandle[] machines, Func<int, int, LinkProperties> distance)
    {
        _machines = machines;
        _distance = distance;
        _thread = new Thread(Carry) { IsBackground = true, Name = "distant links" };
        _thread.Start();
    }

    /// <summary>Why this machine cannot have them; null when it can.</summary>
    public static string? MissingPrerequisite { get; } =
        PrivateNetwork.MissingPrerequisite ?? (File.Exists(Device) ? null : $"It needs {Device}.");

    private static string Device => "/dev/net/tun";

    /// <summary>Puts the machines of a network so far from one another.</summary>
    /// <param name="distance">
    /// Between two of them, which are counted from 0. Asked for each packet, so it may change.
    /// </param>
    public static async Task<LinkEmulator> StartAsync(PrivateNetwork network, Func<int, int, LinkProperties> distance)
    {
        var devices =
            Enumerable.Range(0, network.Count).Select(i => $"far{Environment.ProcessId % 100_000}.{i}").ToList();
        SafeFileHandle[] machines = [.. devices.Select(Create)];

        // Packets are carried before the first takes this way, so nobody is cut off meanwhile.
        await Task.WhenAll(devices.Select((device, i) => network.AttachDeviceAsync(i, device)));
        var links = new LinkEmulator(machines, distance);
        await Task.WhenAll(devices.Select((device, i) => network.RouteAsync(i, device)));
        return links;

        static SafeFileHandle Create(string device)
        {
            var request = new byte[40];
            Encoding.ASCII.GetBytes(device, request);
            BitConverter.TryWriteBytes(request.AsSpan(16), PlainPackets);
            var file = new SafeFileHandle(Check(Open(Device, ReadWriteWithoutWaiting)), ownsHandle: true);
            Check(Control(file, CreateDevice, request));
            return file;
        }
    }

    public void Dispose()
    {
        _hasEnded = true;
        _thread.Join();
        Array.ForEach(_machines, machine => machine.Dispose());
    }

    private void Carry()
    {
        var buffer = new byte[PacketBytesMax];
        var files = new PollFile[_machines.Length];
        while (!_hasEnded)
        {
            for (var i = 0; i < files.Length; i++)
            {
                files[i] = new PollFile(_machines[i].DangerousGetHandle().ToInt32(), Readable, 0);
            }

            var wait = _underWay.TryPeek(out _, out var next) ? next - _time.Elapsed : TimeSpan.FromMilliseconds(100);
            wait = wait > TimeSpan.Zero ? wait : TimeSpan.Zero;
            _ = Poll(files, files.Length, new PollTime(wait.Seconds, (long)(wait.TotalNanoseconds % 1e9)), 0);
            for (var from = 0; from < files.Length; from++)
            {
                for (var bytes = 1; files[from].Found != 0 && bytes > 0;)
                {
                    bytes = (int)Read(_machines[from], buffer, buffer.Length);
                    if (bytes > DestinationAt && buffer[0] >> 4 == 4)
                    {
                        Send(from, buffer[DestinationAt] - 1, buffer[..bytes]);
                    }
                }
            }

            while (_underWay.TryPeek(out var arrived, out var at) && at <= _time.Elapsed)
            {
                _underWay.Dequeue();
                _ = Write(_machines[arrived.To], arrived.Packet, arrived.Packet.Length);
            }
        }
    }

    private void Send(int from, int to, byte[] packet)
    {
        if (to < 0 || to >= _machines.Length)
        {
            return;
        }

        var distance = _distance(from, to);
        var now = _time.Elapsed;
        var begin = _busyUntil.GetValueOrDefault((from, to)) is var busy && busy > now ? busy : now;
        if (begin - now < QueueMax && _random.NextDouble() >= distance.Loss)
        {
            var end = _busyUntil[(from, to)] = begin + TimeSpan.FromSeconds(packet.Length * 8 / distance.BitsPerSecond);
            _underWay.Enqueue((to, packet), end + TimeSpan.FromMilliseconds(distance.RoundTripMs / 2));
        }
    }

    private static int Check(int result) =>
        result >= 0 ? result : throw new IOException($"{Device}: {Marshal.GetLastPInvokeErrorMessage()}");

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "ioctl", SetLastError = true)]
    private static partial int Control(SafeFileHandle file, nuint request, byte[] argument);

    [LibraryImport("libc", EntryPoint = "read", SetLastError = true)]
    private static partial nint Read(SafeFileHandle file, byte[] buffer, nint count);

    [LibraryImport("libc", EntryPoint = "write", SetLastError = true)]
    private static partial nint Write(SafeFileHandle file, byte[] buffer, nint count);

    [LibraryImport("libc", EntryPoint = "ppoll", SetLastError = true)]
    private static partial int Poll([In, Out] PollFile[] files, nint count, in PollTime wait, nint signals);

    private readonly record struct PollFile(int File, short Wanted, short Found);

    private readonly record struct PollTime(long Seconds, long Nanoseconds);
}
