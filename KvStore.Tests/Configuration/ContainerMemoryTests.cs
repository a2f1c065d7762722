using KvStore.Node.Configuration;

namespace KvStore.Tests.Configuration;

/// <summary>Tests how the default size of the cache follows from the container's memory limit.</summary>
public sealed class ContainerMemoryTests
{
    [Theory]
    [InlineData("memory.max", "2147483648\n", 512)]
    [InlineData("memory.max", "33554432\n", 16)]
    [InlineData("memory.max", "max\n", 256)]
    [InlineData("memory/memory.limit_in_bytes", "536870912\n", 128)]
    [InlineData("memory/memory.limit_in_bytes", "9223372036854771712\n", 256)]
    [InlineData("cpu.max", "100000\n", 256)]
    public void The_cache_takes_a_quarter_of_the_limit_if_there_is_one(string file, string content, int cacheMb)
    {
        using var cgroup = new TemporaryFolder();
        Directory.CreateDirectory(Path.Combine(cgroup.Path, "memory"));
        File.WriteAllText(Path.Combine(cgroup.Path, file), content);

        Assert.Equal(cacheMb, NodeOptions.GetDefaultCacheMb(ContainerMemory.ReadLimitBytes(cgroup.Path)));
    }
}
