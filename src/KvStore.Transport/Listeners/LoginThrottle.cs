using System.Diagnostics.Metrics;
using System.Net;
using System.Net.Sockets;

namespace KvStore.Transport;

/// <summary>Decides how long a login waits, from the recent failures of its address. Thread-safe.</summary>
/// <remarks>
/// The wait comes before the check, and so applies to correct credentials too. Otherwise an attacker would take any
/// delay for a refusal, and reconnect. It has a maximum, so that an attacker cannot lock out the clients that share
/// its address. A success forgives nothing, because an attacker may have one valid password.
/// </remarks>
public sealed class LoginThrottle(TimeProvider time)
{
    /// <summary>The name of the meter that has the metrics of logins.</summary>
    public const string MeterName = "KvStore.Admission";

    private const int FreeFailures = 5;

    // This limits the delay to 1 s, which is below the default timeouts of Redis clients.
    private const int MaxFailures = FreeFailures + 9;

    // Addresses share a fixed table, so their number costs no memory. A collision only causes a needless delay.
    private const int SlotCount = 1 << 13;

    private const int Ipv6PrefixBytes = 8; // One host can have a whole /64.

    private static readonly TimeSpan DelayPerFailure = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan ForgiveInterval = TimeSpan.FromSeconds(5); // For one failure.

    private readonly long _startedAt = time.GetTimestamp();
    private readonly long[] _forgivenAtTicks = new long[SlotCount];
    private readonly Lock _gate = new();
    private long _delayCount;

    /// <summary>The number of calls of <see cref="RecordFailure"/>.</summary>
    public long FailureCount { get; private set; }

    /// <summary>The number of calls of <see cref="CountDelay"/>.</summary>
    public long DelayCount => Volatile.Read(ref _delayCount);

    /// <summary>The time since this instance was created.</summary>
    public TimeSpan Now => time.GetElapsedTime(_startedAt);

    /// <summary>Returns the slot in which the failures of an address are counted.</summary>
    public static int GetSlot(IPAddress? address)
    {
        if (address is { IsIPv4MappedToIPv6: true })
        {
            address = address.MapToIPv4();
        }

        var bytes = address?.GetAddressBytes() ?? [];
        var hash = default(HashCode); // It has a random seed.
        var isIpv6 = address?.AddressFamily == AddressFamily.InterNetworkV6;
        hash.AddBytes(isIpv6 ? bytes.AsSpan(0, Ipv6PrefixBytes) : bytes);
        return hash.ToHashCode() & (SlotCount - 1);
    }

    /// <summary>Reports the numbers of failed and delayed logins as metrics.</summary>
    public void Observe(Meter meter)
    {
        meter.CreateObservableCounter(
            "kvstore.admission.failed_logins", () => FailureCount, description: "Wrong credentials.");
        meter.CreateObservableCounter(
            "kvstore.admission.delayed_logins",
            () => DelayCount,
            description: "Logins that had to wait after failures from their address.");
    }

    /// <summary>Returns how long a login from a slot must wait before its credentials are checked.</summary>
    public TimeSpan GetDelay(int slot)
    {
        var remainingTicks = Volatile.Read(ref _forgivenAtTicks[slot]) - Now.Ticks;
        var failures = Math.Ceiling((double)remainingTicks / ForgiveInterval.Ticks);
        return failures < FreeFailures ? TimeSpan.Zero : (failures - FreeFailures + 1) * DelayPerFailure;
    }

    /// <summary>Records wrong credentials, which delays the next logins from a slot.</summary>
    public void RecordFailure(int slot)
    {
        lock (_gate)
        {
            var now = Now.Ticks;
            var forgivenAt = Math.Max(_forgivenAtTicks[slot], now) + ForgiveInterval.Ticks;
            _forgivenAtTicks[slot] = Math.Min(forgivenAt, now + (MaxFailures * ForgiveInterval.Ticks));
            FailureCount++;
        }
    }

    /// <summary>Records that a login has had to wait.</summary>
    public void CountDelay() => Interlocked.Increment(ref _delayCount);
}
