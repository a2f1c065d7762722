# Sidekiq: a worker, and a program that sends it jobs.
require 'sidekiq'
require 'sidekiq/api'

Redis.silence_deprecations = true

nodes = ENV.fetch('KVSTORE_NODES', '').split(',').map { |node| %i[host port].zip(node.split(':')).to_h }
redis = nodes.empty? ? { url: ENV.fetch('KVSTORE_URL') } : { url: 'redis://mymaster', sentinels: nodes, role: :master }
Sidekiq.configure_client { |config| config.redis = redis }
Sidekiq.configure_server { |config| config.redis = redis }

class Add
  include Sidekiq::Job

  def perform(sum, x, y)
    Sidekiq.redis { |redis| redis.set(sum, x + y) }
  end
end

# Polls until a condition is true, and retries errors as applications do during a failover.
def eventually(what)
  deadline = Time.now + 60
  while Time.now < deadline
    begin
      return if yield
    rescue Redis::BaseError => e
      puts e.message
    end
    sleep 0.05
  end
  raise "Timed out waiting for #{what}"
end

def finishes(sum)
  eventually("the #{sum}") { Sidekiq.redis { |redis| redis.get(sum) } == '5' }
end

if __FILE__ == $PROGRAM_NAME
  worker = spawn('sidekiq', '--require', File.expand_path(__FILE__), '--concurrency', '2', in: '/dev/null')
  begin
    Add.perform_async('first sum', 2, 3)
    Add.perform_in(1, 'soon a sum', 2, 3)
    later = Add.perform_in(3600, 'later a sum', 2, 3)
    finishes('first sum')
    finishes('soon a sum')

    puts 'ready'
    $stdout.flush
    $stdin.read

    eventually('a job to be taken') { Add.perform_async('next sum', 2, 3) }
    finishes('next sum')
    eventually('a job from before') { Sidekiq::ScheduledSet.new.find_job(later).add_to_queue }
    finishes('later a sum')
  ensure
    Process.kill('TERM', worker)
    Process.wait(worker)
  end
end
