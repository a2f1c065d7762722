namespace KvStore.Tests.Simulation;

/// <summary>
/// Runs seeds in parallel. It uses dedicated threads, because CPU-bound work on the thread pool would starve the
/// asynchronous tests that run at the same time.
/// </summary>
internal static class SeedRunner
{
    /// <summary>Runs all seeds, and returns when they have finished.</summary>
    /// <param name="seeds">Enumerated lazily, by one thread at a time.</param>
    /// <param name="run">Runs one seed. Called concurrently.</param>
    /// <param name="threadCount">The number of seeds to run at once.</param>
    /// <exception cref="InvalidOperationException"><paramref name="run"/> has thrown an exception.</exception>
    public static void Run(IEnumerable<int> seeds, Action<int> run, int threadCount)
    {
        var gate = new Lock();
        using var enumerator = seeds.GetEnumerator();
        Exception? failure = null;
        var threads = Enumerable.Range(0, threadCount).Select(_ => new Thread(RunSeeds)).ToList();
        threads.ForEach(thread => thread.Start());
        threads.ForEach(thread => thread.Join());
        if (failure is not null)
        {
            throw new InvalidOperationException($"A seed could not be run: {failure.Message}", failure);
        }

        void RunSeeds()
        {
            try
            {
                while (NextSeed() is { } seed)
                {
                    run(seed);
                }
            }
            catch (Exception e)
            {
                failure ??= e;
            }
        }

        int? NextSeed()
        {
            lock (gate)
            {
                return failure is null && enumerator.MoveNext() ? enumerator.Current : null;
            }
        }
    }
}
