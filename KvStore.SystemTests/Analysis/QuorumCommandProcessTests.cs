using KvStore.Tests.Analysis;

namespace KvStore.SystemTests.Analysis;

/// <summary>Runs the <c>quorum</c> command against node processes, with up to a second of simulated lag.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class QuorumCommandProcessTests
{
    [Fact]
    public Task The_command_starts_its_own_cluster_if_no_leader_is_given() =>
        QuorumCommandTests.RunAndVerifyAsync(leaderUrl: null);
}
