using System.Collections.Concurrent;
using KvStore.Client;

namespace KvStore.Tests.Client;

/// <summary>In these tests, the log has member "a" at http://a, and "a@new" stands for "a" at http://new.</summary>
public sealed class ClusterDiscoveryTests
{
    [Fact]
    public void Follows_the_leader_until_every_seed_is_replaced()
    {
        var discovery = Create(nodes: "a=http://a,b=http://b");
        Leads(discovery, "a", term: 1, "a b c d");
        Assert.Equal("a b c d", Polled(discovery));

        Follows(discovery, "a", term: 2, "a b c d");
        Leads(discovery, "c", term: 2, "c d");
        Assert.Equal("c d", Polled(discovery));

        discovery.Record(Url("c"), report: null);
        Leads(discovery, "d", term: 3, "c d");
        Assert.Equal(Url("d"), discovery.LeaderAddress);
        Assert.Equal("c d", Polled(discovery));
    }

    [Fact]
    public void The_old_leader_of_a_recovered_cluster_is_not_chosen_although_it_answers_first()
    {
        var discovery = Create(nodes: "a=http://a,new=http://new", seeksSuccessor: true);
        discovery.Record(Url("new"), report: null);

        Leads(discovery, "a", term: 1, "a far");
        discovery.Record(Url("far"), report: null);
        Assert.Null(discovery.LeaderAddress);

        discovery.Record(Url("new"), Successor);
        Leads(discovery, "a", term: 1, "a far");
        Assert.Equal(Url("new"), discovery.LeaderAddress);
    }

    [Fact]
    public void A_successor_is_sought_at_the_seeds_while_a_member_is_missing()
    {
        var discovery = Create(nodes: "a=http://a,new=http://new", seeksSuccessor: true);
        Leads(discovery, "a", term: 1, "a far");
        discovery.Record(Url("far"), report: null);
        discovery.Record(Url("new"), report: null);
        Assert.Equal(Url("a"), discovery.LeaderAddress);
        Assert.Equal("a far new", Polled(discovery));

        Follows(discovery, "far", term: 1, "a far");
        Assert.Equal("a far", Polled(discovery));
    }

    [Fact]
    public void Finds_a_leader_that_only_a_follower_has_heard_of()
    {
        var discovery = Create(nodes: "a=http://a,b=http://b");
        Leads(discovery, "a", term: 1, "a b");

        discovery.Record(Url("a"), report: null);
        Follows(discovery, "b", term: 2, "a b c");
        discovery.Record(Url("b"), report: null);
        Leads(discovery, "c", term: 2, "a b c");

        Assert.Equal(Url("c"), discovery.LeaderAddress);
    }

    [Fact]
    public void A_stale_list_removes_no_member_and_adds_none_while_there_is_a_leader()
    {
        var discovery = Create(nodes: "a=http://a,b=http://b");
        Leads(discovery, "a", term: 2, "a b c");

        Follows(discovery, "b", term: 2, "a b gone");
        Assert.Equal("a b c", Polled(discovery));

        discovery.Record(Url("a"), report: null);
        Assert.Equal("a b c gone", Polled(discovery));
        Assert.Equal(["a", "b", "c"], discovery.Members.Select(member => member.Id));
        Assert.False(discovery.IsNeeded(Url("gone")));
    }

    [Fact]
    public void A_deposed_leader_does_not_make_later_members_obsolete()
    {
        var discovery = Create(nodes: "a=http://a,b=http://b");
        Leads(discovery, "b", term: 5, "b c d");
        discovery.Record(Url("b"), report: null);

        Leads(discovery, "a", term: 1, "a b");
        Assert.Equal("a b c d", Polled(discovery));

        Follows(discovery, "c", term: 5, "b c d");
        Assert.Null(discovery.LeaderAddress);
    }

    [Fact]
    public void Another_cluster_at_a_removed_seed_is_followed_only_when_the_first_is_gone()
    {
        var discovery = Create(nodes: "a=http://a,b=http://b");
        Leads(discovery, "b", term: 1, "b c");
        Follows(discovery, "b", term: 2, "b c");

        Leads(discovery, "a", term: 9, "a", cluster: "other");
        Assert.Null(discovery.LeaderAddress);

        discovery.Record(Url("b"), report: null);
        Assert.Equal(Url("a"), discovery.LeaderAddress);
    }

    [Fact]
    public void A_load_balancer_is_asked_for_the_members_but_is_never_the_leaders_address()
    {
        var discovery = Create(join: "http://service");
        discovery.Record(Url("service"), Report("a", term: 1, isLeader: true, "a b"));
        Assert.Null(discovery.LeaderAddress);
        Assert.Equal("a b service", Polled(discovery));

        Leads(discovery, "a", term: 1, "a b");
        Assert.Equal("a b", Polled(discovery));

        discovery.Record(Url("a"), report: null);
        Assert.Equal("a b service", Polled(discovery));
    }

    [Fact]
    public void A_member_that_answers_at_its_address_in_NODES_is_reached_there()
    {
        var discovery = Create(nodes: "a=http://mapped-a,b=http://mapped-b");
        discovery.Record(Url("mapped-a"), Report("a", term: 1, isLeader: true, "a b"));
        discovery.Record(Url("mapped-b"), Report("b", term: 1, isLeader: false, "a b"));

        Assert.Equal("mapped-a mapped-b", Polled(discovery));
        Assert.Equal(Url("mapped-b"), discovery.FindAddress(discovery.Members[1]));
    }

    [Fact]
    public void A_leader_that_answers_at_two_addresses_keeps_the_one_in_use()
    {
        var discovery = Create(nodes: "a=http://mapped-a,b=http://b");
        Follows(discovery, "b", term: 1, "a b");
        Leads(discovery, "a", term: 1, "a b");

        discovery.Record(Url("mapped-a"), Report("a", term: 1, isLeader: true, "a b"));

        Assert.Equal(Url("a"), discovery.LeaderAddress);
    }

    [Fact]
    public void A_reused_ID_is_reached_at_its_new_address_although_the_old_process_answers()
    {
        var discovery = Create(nodes: "a=http://a,b=http://b");
        Follows(discovery, "b", term: 1, "a b");

        Leads(discovery, "a", term: 1, "a b@new");

        Assert.Equal(Url("new"), discovery.FindAddress(discovery.Members[1]));
        Assert.Contains(Url("new"), discovery.Addresses);
    }

    [Fact]
    public void Nodes_that_report_no_members_are_those_of_NODES()
    {
        var discovery = Create(nodes: "a=http://a,b=http://b");

        discovery.Record(Url("a"), Report("a", term: 1, isLeader: true, "a") with { Members = [] });

        Assert.Equal("a b", Polled(discovery));
        Assert.Equal(["a", "b"], discovery.Members.Select(member => member.Id));
    }

    [Fact]
    public async Task Polling_starts_and_stops_with_the_membership()
    {
        var discovery = Create(nodes: "a=http://a,b=http://b");
        var running = new ConcurrentDictionary<string, bool>();
        using var stopping = new CancellationTokenSource();
        var run = discovery.RunAsync(PollAsync, stopping.Token);

        Leads(discovery, "a", term: 1, "a c");
        await Eventually.IsTrueAsync("a and c", () => Task.FromResult(running.Keys.Order().SequenceEqual(["a", "c"])));

        await stopping.CancelAsync();
        await run;
        Assert.Empty(running);

        async Task PollAsync(Uri address, CancellationToken cancellationToken)
        {
            running[address.Host] = true;
            await Task.Delay(Timeout.Infinite, cancellationToken).ConfigureAwait(
                ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
            running.TryRemove(address.Host, out _);
        }
    }

    [Theory]
    [InlineData(null, null, "NODES")]
    [InlineData(null, "db1:8000", "JOIN is 'db1:8000'")]
    public void Missing_or_invalid_seeds_are_refused(string? nodes, string? join, string expected)
    {
        var error = Assert.Throws<SettingsException>(() => Create(nodes, join));

        Assert.Contains(expected, error.Message, StringComparison.Ordinal);
    }

    private static NodeReport Successor =>
        Report("new", term: 9, isLeader: true, "new") with { ClusterId = "recovered", FormerClusterIds = ["c"] };

    private static ClusterDiscovery Create(string? nodes = null, string? join = null, bool seeksSuccessor = false)
    {
        var settings = new SettingsReader(name => name == "NODES" ? nodes : join);
        var seeds = ClusterSeeds.Read(settings);
        settings.ThrowIfInvalid();
        return new ClusterDiscovery(seeds) { SeeksSuccessor = seeksSuccessor };
    }

    private static Uri Url(string host) => new($"http://{host}");

    private static string Polled(ClusterDiscovery discovery) =>
        string.Join(' ', discovery.Addresses.Select(address => address.Host).Order(StringComparer.Ordinal));

    private static void Leads(ClusterDiscovery discovery, string id, long term, string members, string cluster = "c") =>
        discovery.Record(Url(id), Report(id, term, isLeader: true, members) with { ClusterId = cluster });

    private static void Follows(ClusterDiscovery discovery, string id, long term, string members) =>
        discovery.Record(Url(id), Report(id, term, isLeader: false, members));

    private static NodeReport Report(string id, long term, bool isLeader, string members) => new(
        id,
        ClusterId: "c",
        term,
        CommitIndex: 0,
        isLeader,
        [.. members.Split(' ').Select(member => member.Split('@')).Select(ToMember)]);

    private static MemberInfo ToMember(string[] parts) => new(parts[0], $"http://{parts[^1]}", MemberInfo.Voter);
}
