using KvStore.Resp;

namespace KvStore.Proxy;

/// <summary>
/// Lets a session repeat a request only once after a leader was lost with it in flight. The request may be what
/// stopped that leader, and must not stop one node after another. A handover by the node does not count.
/// </summary>
internal sealed class RepeatLimit(CommandClassifier commands)
{
    /// <summary>
    /// How long a leader must outlive a blocking command to prove it harmless. A leader that a request has stopped is
    /// replaced, or exits, much sooner.
    /// </summary>
    public static readonly TimeSpan HarmlessAfter = TimeSpan.FromSeconds(40);

    private long _repeatedPosition; // The requests before this position have been repeated.

    /// <summary>Notes how long a leader has had the requests that were unanswered when the session moved.</summary>
    /// <param name="log">Must be complete.</param>
    public void OnLeaderLeft(RequestLog log, TimeSpan stay)
    {
        // A request behind a blocking command has not started, so the time proves nothing about it.
        if (stay >= HarmlessAfter && GetRepeated(log).All(commands.IsBlocking))
        {
            _repeatedPosition = 0;
        }
    }

    /// <summary>Returns whether the unanswered requests may be repeated, and if so counts that.</summary>
    /// <param name="log">Must be complete.</param>
    public bool TryRepeat(RequestLog log)
    {
        if (GetRepeated(log).Any())
        {
            return false;
        }

        _repeatedPosition = log.AnsweredPosition + log.Unanswered.Length;
        return true;
    }

    private IEnumerable<Arguments> GetRepeated(RequestLog log) =>
        CommandClassifier.Parse(log.Unanswered[..(int)Math.Max(0, _repeatedPosition - log.AnsweredPosition)]);
}
