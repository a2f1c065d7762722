using KvStore.Node;
using KvStore.Proxy;

namespace KvStore.Tests.Proxy;

/// <summary>Tests which Redis requests a proxy still repeats when a second leader is lost.</summary>
public sealed class RepeatLimitTests
{
    private const string Wait = "XREAD BLOCK 0 STREAMS s $\r\n";

    [Theory]
    [InlineData("", 0, "", false, true)]
    [InlineData("", 0, "GET a\r\n", false, true)]
    [InlineData("GET a\r\n", 0, "", false, false)]
    [InlineData("GET a\r\n", 0, "", true, false)]
    [InlineData("GET a\r\n\r\n", 7, "GET b\r\n", false, true)]
    [InlineData("GET a\r\nGET b\r\n", 7, "", false, false)]
    [InlineData(Wait, 0, "", false, false)]
    [InlineData(Wait, 0, "", true, true)]
    [InlineData(Wait + "GET a\r\n", 0, "", true, false)]
    public void A_request_is_repeated_again_only_if_it_is_a_wait_that_the_leader_has_outlived(
        string repeated, int answeredBytes, string sentLater, bool isLongStay, bool canRepeat)
    {
        var limit = new RepeatLimit(ProxyCommands.Classifier);
        using var log = new RequestLog();
        log.Append(Encoding.ASCII.GetBytes(repeated));
        Assert.True(limit.TryRepeat(log));
        log.Advance(answeredBytes, answeredBytes);
        log.Append(Encoding.ASCII.GetBytes(sentLater));

        limit.OnLeaderLeft(log, isLongStay ? RepeatLimit.HarmlessAfter : RepeatLimit.HarmlessAfter / 2);

        Assert.Equal(canRepeat, limit.TryRepeat(log));
    }
}
