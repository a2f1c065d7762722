namespace KvStore.Tests.Fuzz;

/// <summary>Runs each <see cref="FuzzTarget"/> with fixed seeds. <c>.ci/nightly fuzz</c> explores new ones.</summary>
public sealed class FuzzTests
{
    private const int Seeds = 200;

    public static TheoryData<string> Targets => [.. FuzzTarget.Names];

    [Theory]
    [MemberData(nameof(Targets))]
    public async Task Mutated_input_is_refused_or_works(string name)
    {
        await using var target = await FuzzTarget.StartAsync(name);
        var acceptedCount = 0;
        for (var seed = 0; seed < Seeds; seed++)
        {
            acceptedCount += await target.RunSeedAsync(seed) ? 1 : 0;
        }

        // Samples that a change of the format has made invalid would test nothing but the first check.
        Assert.InRange(acceptedCount, Seeds / 20, Seeds - 1);
    }
}
