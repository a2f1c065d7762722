using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Tests.Api;

/// <summary>A proxy explains the API's limits without knowing the store, so they are stated twice.</summary>
public sealed class ApiLimitsTests
{
    [Fact]
    public void The_limits_of_the_API_are_those_of_the_store()
    {
        Assert.Equal(Limits.MaxTextKeyBytes, ApiLimits.MaxKeyBytes);
        Assert.InRange(ApiLimits.MaxTargetBytes, 4 * Limits.MaxKeyBytes, 5 * Limits.MaxKeyBytes);
    }
}
