namespace KvStore.Tests.Harness;

/// <summary>A new temporary directory that is deleted with its contents on disposal.</summary>
public sealed class TemporaryFolder : IDisposable
{
    /// <summary>The full path of the directory.</summary>
    public string Path { get; } = Directory.CreateTempSubdirectory("kvstore-test-").FullName;

    /// <inheritdoc />
    public void Dispose() => Directory.Delete(Path, recursive: true);
}
