using System.Text.Json;
using KvStore.Client;

namespace KvStore.Node.Telemetry;

/// <summary>
/// The conditions on this node that need an operator's attention. <c>GET /replication</c> and the metric
/// <c>kvstore_alarm</c> report them. Thread-safe.
/// </summary>
/// <remarks>
/// Alarms are neither stored nor replicated. The mechanism that raises one also clears it, and raises it again after a
/// restart if the condition persists.
/// </remarks>
internal sealed partial class Alarms(TimeProvider time, ILogger log)
{
    private static readonly string[] Names =
        [.. Enum.GetNames<AlarmKind>().Select(JsonNamingPolicy.SnakeCaseLower.ConvertName)];

    private readonly Lock _lock = new();
    private readonly AlarmInfo?[] _alarms = new AlarmInfo?[Names.Length]; // Indexed by AlarmKind.

    /// <summary>The alarms that are raised, in the order of <see cref="AlarmKind"/>.</summary>
    public IReadOnlyList<AlarmInfo> Active
    {
        get
        {
            lock (_lock)
            {
                return [.. _alarms.OfType<AlarmInfo>()];
            }
        }
    }

    /// <summary>Returns the name of a kind in the API, in logs and in metrics, such as <c>disk_full</c>.</summary>
    public static string GetName(AlarmKind kind) => Names[(int)kind];

    /// <summary>Returns whether an alarm is raised. It takes no lock.</summary>
    public bool IsActive(AlarmKind kind) => Volatile.Read(ref _alarms[(int)kind]) is not null;

    /// <summary>Raises or clears an alarm, and logs that. If it is raised already, only its message changes.</summary>
    /// <param name="message">
    /// What is wrong and what to do, in full sentences, without secrets or user data; null if nothing is wrong.
    /// </param>
    public void Set(AlarmKind kind, string? message)
    {
        var name = GetName(kind);
        lock (_lock)
        {
            var previous = _alarms[(int)kind];
            _alarms[(int)kind] =
                message is null ? null : new AlarmInfo(name, message, previous?.Since ?? time.GetUtcNow().UtcDateTime);
            if (previous is null && message is not null)
            {
                LogRaised(log, name, message);
            }
            else if (previous is not null && message is null)
            {
                LogCleared(log, name);
            }
        }
    }

    [LoggerMessage(4600, LogLevel.Error, "Raised the {Alarm} alarm: {Reason}")]
    private static partial void LogRaised(ILogger logger, string alarm, string reason);

    [LoggerMessage(4601, LogLevel.Information, "Cleared the {Alarm} alarm")]
    private static partial void LogCleared(ILogger logger, string alarm);
}
