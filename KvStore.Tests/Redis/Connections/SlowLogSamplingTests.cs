using KvStore.Node.Redis;
using KvStore.Node.Runtime;
using KvStore.Resp;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Redis;

/// <summary>Commands that have only waited must not displace the cause of their wait from the slow log.</summary>
public sealed class SlowLogSamplingTests
{
    private readonly FakeTimeProvider _time = new();
    private readonly CommandLog _log;

    public SlowLogSamplingTests() => _log = new CommandLog(CommandLogKind.Slow, "leader", new ClusterTime(_time));

    [Fact]
    public void A_delayed_command_is_logged_once_a_second_or_if_it_is_twice_as_slow()
    {
        Assert.False(Offer("fast", runningMs: 1, waitingMs: 8));
        Assert.True(Offer("first", runningMs: 1, waitingMs: 99));
        Assert.False(Offer("similar", runningMs: 1, waitingMs: 150));
        Assert.True(Offer("slow itself", runningMs: 11, waitingMs: 0));
        Assert.True(Offer("much slower", runningMs: 1, waitingMs: 199));
        _time.Advance(TimeSpan.FromSeconds(1));
        Assert.True(Offer("later", runningMs: 1, waitingMs: 20));
    }

    [Fact]
    public void Delayed_commands_take_at_most_half_of_the_log()
    {
        _log.SetLength(4);
        Offer("cause", runningMs: 500, waitingMs: 0);
        for (var i = 1; i <= 10; i++)
        {
            _time.Advance(TimeSpan.FromSeconds(1));
            Offer($"delayed {i}", runningMs: 1, waitingMs: 500);
        }

        var names = _log.GetNewest(10, endpoint: null).Select(entry => Encoding.UTF8.GetString(entry.Arguments[0]));
        Assert.Equal(["delayed 10", "delayed 9", "cause"], names);
    }

    private bool Offer(string name, int runningMs, int waitingMs)
    {
        var times = new CommandTimes(TimeSpan.FromMilliseconds(runningMs), TimeSpan.FromMilliseconds(waitingMs));
        var isAdmitted = _log.Admits(times);
        if (isAdmitted)
        {
            var request = Arguments.Create([Encoding.UTF8.GetBytes(name)]);
            _log.Add(request, (long)times.Total.TotalMicroseconds, "", "", endpoint: null, times);
        }

        return isAdmitted;
    }
}
