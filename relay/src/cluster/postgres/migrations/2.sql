-- When `full_at` was computed. The time between the two is the subject's debt, which a clock that
-- is set back must not raise.
ALTER TABLE traffic ADD counted_at timestamptz;

-- Only a wrong clock has written these.
DELETE FROM traffic WHERE full_at > now() + interval '7 days';
