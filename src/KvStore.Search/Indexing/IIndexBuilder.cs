namespace KvStore.Search;

/// <summary>What an <see cref="IndexBuild"/> needs from the <see cref="KeySource.Indexer"/> of its store.</summary>
internal interface IIndexBuilder
{
    IndexBuildLimits BuildLimits { get; }
}
